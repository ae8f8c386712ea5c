/** The first step: choose or drop a file, see its beginning, and correct how it is read. */
import { useEffect } from 'preact/hooks';
import { counted } from '../format.ts';
import { Choice, Folded, Text } from './controls.tsx';
import { choose, file, glance, isSending } from './draft.ts';
import { encodings } from './encodings.ts';
import { Status } from './status.tsx';
import type { Glance } from './tasks.ts';

const found = 'automatic';
const separators = [
  [',', 'comma'],
  [';', 'semicolon'],
  ['\t', 'tab'],
  ['|', 'bar'],
] as const;
const shownColumns = 50;

export function FileStep() {
  useEffect(acceptDrops, []);
  return (
    <section>
      <h2>1. The table</h2>
      <label class="drop">
        <span>{file.value?.name ?? 'Drop a CSV or xlsx file here'}</span>
        <span class="button">{file.value === undefined ? 'Choose a file' : 'Choose another file'}</span>
        <input
          type="file"
          class="hidden"
          disabled={isSending()}
          onChange={({ currentTarget: input }) => {
            const [chosen] = input.files ?? [];
            if (chosen !== undefined) choose(chosen);
            // The same file can be chosen again after it was corrected.
            input.value = '';
          }}
        />
      </label>
      <Status of="glance" />
      {glance.value !== undefined && <FirstRows {...glance.value} />}
      {file.value !== undefined && (
        <Folded title="How the file is read" names={['delimiter', 'encoding', 'headerRow', 'sheet']}>
          <div class="row">
            <Choice name="delimiter" among={[['', found], ...separators]} />
            <Choice name="encoding" among={encodings} />
            <Text name="headerRow" example={found} hint="Its number, from 1" />
            <Text name="sheet" example="the first" hint="Its name or number" />
          </div>
        </Folded>
      )}
    </section>
  );
}

/** On the whole page, because a browser leaves the page for a file that is dropped beside its target. */
function acceptDrops(): () => void {
  const stop = new AbortController();
  const onDrag = (event: DragEvent) => {
    if (!event.dataTransfer?.types.includes('Files')) return;
    event.preventDefault();
    const [dropped] = event.type === 'drop' ? event.dataTransfer.files : [];
    if (dropped !== undefined) choose(dropped);
  };
  for (const type of ['dragover', 'drop'] as const) addEventListener(type, onDrag, { signal: stop.signal });
  return () => stop.abort();
}

function FirstRows({ columns, headerRow, dialect, rows }: Glance) {
  const form =
    dialect.kind === 'xlsx'
      ? `Sheet “${dialect.sheet}”`
      : `CSV, separated by ${separators.find(([mark]) => mark === dialect.delimiter)?.[1] ?? `“${dialect.delimiter}”`}`;
  const shown = columns.slice(0, shownColumns);
  return (
    <>
      <p class="soft">
        {form}, with {counted(columns.length, 'column')} in row {headerRow}.
        {shown.length < columns.length && ` These are the first ${shown.length}.`}
      </p>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
      <section class="cells" tabIndex={0} aria-label="The first rows">
        <table>
          <thead>
            <tr>
              <th>Row</th>
              {shown.map((column) => (
                <th key={column}>{column}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map(({ number, cells }) => (
              <tr key={number}>
                <td class="soft">{number}</td>
                {shown.map((column, at) => (
                  <td key={column}>{cells[at]}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </section>
    </>
  );
}
