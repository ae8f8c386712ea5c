/** The licence notices of the packages whose code the build copies into dist. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const keptNotices = fileURLToPath(new URL('../third-party', import.meta.url));
const aboutPages = `The pages for browsers in dist/dashboard contain code of the packages below.
All other packages that Sluice uses are installed beside it, with their own notices.
`;

/**
 * The packages that esbuild has read.
 * @param {import('esbuild').Metafile[]} metafiles
 * @param {string} root the folder that their paths are relative to
 */
export function packagesIn(metafiles, root) {
  const paths = metafiles.flatMap(({ inputs }) => Object.keys(inputs));
  const folders = new Set(paths.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []));
  return [...folders].map((path) => {
    const folder = join(root, path);
    const { name, version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
    return { name, version, folder };
  });
}

/**
 * Throws if a package has no notice.
 * @param {Array<{ name: string, version: string, folder: string }>} packages
 */
export function noticesOf(packages, introduction = aboutPages) {
  const rule = '='.repeat(80);
  const sections = packages.map((each) => `${rule}\n${each.name}@${each.version}\n${rule}\n\n${noticeOf(each)}\n`);
  return [introduction, ...sections.sort()].join('\n');
}

function noticeOf({ name, version, folder }) {
  // The last name has the notices of the libraries inside the script of Swagger UI.
  const names = readdirSync(folder).filter((file) =>
    /^(licence|license|notice|swagger-ui-bundle\.js\.license)/i.test(file),
  );
  if (names.length > 0) return names.map((file) => readFileSync(join(folder, file), 'utf8').trim()).join('\n\n');
  const kept = `${name.replace('/', '+')}@${version}.txt`;
  if (existsSync(join(keptNotices, kept))) return readFileSync(join(keptNotices, kept), 'utf8').trim();
  throw new Error(`${name} is bundled, but has no licence file. Put its notice into third-party/${kept}`);
}
