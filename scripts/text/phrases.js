/** Finds phrases and names that readers have to read twice, in the documentation and the source. Part of `npm run lint`. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const rules = [
  [/\bwhoever\b/i, 'name the person or program, for example "the caller"'],
  [/\bnobody\b/i, 'name who does not do it: "no worker", "no client"'],
  [/\btold\b/i, 'say which program sends what: "the worker notifies the others"'],
  [/\bof it\b(?! \w+ing)/i, 'repeat the noun, or use "its"'],
  [/\bthose of\b/i, 'repeat the noun'],
  [/\bdear(er|est)?\b/i, 'write "slow" or "expensive"'],
  [/\b#?most[A-Z_]\w*|\w_most\b|\b(?:const|let|readonly) most\b|[({,] ?most[:,)] /, 'name a bound `max…`'],
  [
    /\b(?:[a-z]\w*)?Faults?\b(?=[^ ]| [={(])|\bfaults?(?:Of|In)\w*/,
    'an error in the input is an `Issue`; a fault is an injected crash',
    /^src\/(?!testing\/practice-api|cli\/demo)/,
  ],
];

const root = fileURLToPath(new URL('../../', import.meta.url));
const files = execFileSync('git', ['ls-files', '*.md', 'src', 'sql', 'scripts', 'deploy', 'examples'], {
  cwd: root,
  encoding: 'utf8',
});
// This file has to name the phrases.
const skipped = /^scripts\/text\/|\.(json|png|svg)$|\/generated\//;

for (const file of files.trim().split('\n')) {
  if (skipped.test(file)) continue;
  for (const [index, line] of readFileSync(root + file, 'utf8')
    .split('\n')
    .entries()) {
    for (const [phrase, advice, onlyIn] of rules) {
      if (onlyIn?.test(file) === false) continue;
      const found = phrase.exec(line);
      if (found === null) continue;
      process.stdout.write(`${file}:${index + 1}: "${found[0]}": ${advice}\n`);
      process.exitCode = 1;
    }
  }
}
