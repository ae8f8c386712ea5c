/** The definitions and the code of docs/guides/webhooks.md, as a reader would copy them. */
import { fences, readDocument, section } from './documents.ts';

const guide = readDocument('docs/guides/webhooks.md');
const blocksUnder = (heading: string) => fences(section(guide, heading)).map(({ text }) => text);
const compile = (parameters: string, code: string) => new Function(`return async (${parameters}) => { ${code} }`)();

const [rotation, removal] = blocksUnder('## Rotate a secret');
const [check, retry] = blocksUnder('## Disable dead endpoints');

export const definitions = JSON.parse(blocksUnder('## Declare the upstream')[0]);
export const rotateSecret = compile('sluice, oldSecret, newSecret', rotation);
export const removeOldSecret = compile('sluice', removal);
export const disableDeadEndpoints = new Function(`return ${check}`)();
export const sendMissedEvents = compile('sluice', retry);

/** The application's own database. */
export class EndpointTable {
  readonly disabled = new Set<string>();
  troubles: Record<string, number> = {};

  loadTroubles() {
    return this.troubles;
  }

  saveTroubles(troubles: Record<string, number>) {
    this.troubles = troubles;
  }

  disable(name: string) {
    this.disabled.add(name);
  }
}
