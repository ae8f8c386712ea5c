/** Runs a table: one call for each row of a file, as `sluice run --upstream` makes it. */
import { useEffect } from 'preact/hooks';
import type { ListBatchesData, ListUpstreamsData } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { Loaded } from '../notice.tsx';
import { type Polled, usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { Choice, Folded, Suggested, Text } from './controls.tsx';
import { change, check, file, glance, idQuestion, isSending, preview, sent, settings } from './draft.ts';
import { FileStep } from './file-step.tsx';
import { choices } from './option-words.ts';
import { IdQuestion, RowId } from './row-id.tsx';
import { SendStep, SentStep } from './send-step.tsx';
import { Status } from './status.tsx';

const methods = ['POST', 'GET', 'PUT', 'PATCH', 'DELETE'];
const marks = [
  ['', 'automatic'],
  ['.', 'point: 1,234.5'],
  [',', 'comma: 1.234,5'],
] as const;
const empties = [['', 'Ask for a PUT or PATCH'], ...choices.empty] as const;

const latestBatches = 25;

export function Run({ upstream }: { readonly upstream: string | undefined }) {
  const upstreams = useUpstreamNames();
  const names = upstreams.data ?? [];
  // A name that the visitor has typed stays.
  const only = names.length === 1 ? names[0] : undefined;
  useEffect(() => {
    const wanted = upstream ?? (settings.value.upstream || only);
    if (wanted !== undefined && wanted !== settings.value.upstream) change({ upstream: wanted });
  }, [upstream, only]);
  return (
    <div class="run">
      <div class="headline">
        <h1>Run a table</h1>
        <p>One call for each row, and the same table back with the answers.</p>
      </div>
      <Loaded from={upstreams}>
        {() =>
          names.length === 0 && may('admin') ? (
            <p class="empty">
              There is no upstream to call yet. <a href={link('start')}>Add the first one</a>.
            </p>
          ) : (
            <>
              <FileStep />
              {file.value !== undefined && <CallStep upstreams={names} />}
              {preview.value !== undefined && <SendStep {...preview.value} />}
              {sent.value !== undefined && <SentStep {...sent.value} />}
            </>
          )
        }
      </Loaded>
    </div>
  );
}

function CallStep({ upstreams }: { readonly upstreams: readonly string[] }) {
  const columns = glance.value?.columns ?? [];
  const [first = 'id', second = first] = columns;
  const { upstream, method, body } = settings.value;
  const hasBody = body !== '' || (method !== 'GET' && method !== 'DELETE');
  const asChoices = (values: readonly string[]) => values.map((value) => [value, value] as const);
  return (
    <section>
      <h2>2. The call for each row</h2>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void check();
        }}
      >
        <div class="row">
          {may('admin') ? (
            <Choice
              name="upstream"
              required
              among={[['', 'Choose …'], ...asChoices([...new Set([...upstreams, upstream || upstreams[0]!])])]}
            />
          ) : (
            <Suggested name="upstream" among={upstreams} hint="The name of the API in Sluice" />
          )}
          <Choice name="method" among={asChoices(methods)} />
          <Text
            name="path"
            required
            example={`/items/{${first}}`}
            hint="A column in braces stands for its cell. {column:path} keeps its slashes."
          />
        </div>
        <Text
          name="body"
          lines={3}
          example={`{"name": ${JSON.stringify(`{${second}}`)}}`}
          hint={
            <>
              JSON. A cell is text, unless you write <code>"{'{amount:number}'}"</code>, <code>:boolean</code> or{' '}
              <code>:json</code>. Without a body, a POST, PUT or PATCH sends all columns that the path does not use.
            </>
          }
        />
        <Text
          name="add"
          lines={2}
          example="new_id=/id"
          hint={
            <>
              One on each line: <code>new_id=/data/id</code> for a member of the answer,{' '}
              <code>url=header:location</code> for a header. The columns state, status and message are always added.
            </>
          }
        />
        <Folded
          title="More settings"
          names={[
            'undone',
            ...(idQuestion.value === undefined ? (['keyColumn', 'mergeEqual', 'updates'] as const) : []),
            'orderingKey',
            'decimal',
            'account',
            'headers',
            'rows',
            'columns',
            'spelling',
            'empty',
            'emptyQuery',
            'sameUrl',
            'first',
            'nulls',
            'mergedCells',
          ]}
        >
          {idQuestion.value === undefined && <RowId />}
          <div class="row">
            <Text name="orderingKey" example="automatic" hint="The record whose calls go in order, or none" />
            <Choice name="decimal" among={marks} hint="For cells with :number" />
            <Text name="account" hint="The partition key of all calls" />
          </div>
          <div class="row">
            <Choice name="rows" among={[['', 'Ask'], ...choices.rows]} />
            <Choice
              name="columns"
              among={[['', 'Ask'], ...choices.columns]}
              hint="Also after a spreadsheet has saved 12.50 as 12.5"
            />
            <Choice name="spelling" among={[['', 'Ask'], ...choices.spelling]} hint="Such as 007 after 7 was sent" />
          </div>
          <div class="row">
            {hasBody && <Choice name="empty" among={empties} hint="Where a cell is a whole value in the body" />}
            {method !== 'GET' && method !== 'POST' && (
              <Choice name="emptyQuery" among={[['', 'Ask'], ...choices.emptyQuery]} hint="Such as /members?email=" />
            )}
            <Text name="first" example="all" hint="How many to send now. The other rows wait for a later run." />
          </div>
          {(method === 'POST' || method === 'DELETE') && (
            <Choice name="undone" among={[['', 'Ask'], ...choices.undone]} />
          )}
          <div class="row">
            <Choice name="nulls" among={[['', 'Ask'], ...choices.nulls]} hint="As a database writes a missing value" />
            <Choice name="mergedCells" among={[['', 'Ask'], ...choices.mergedCells]} hint="In a workbook" />
          </div>
          {hasBody && <Choice name="sameUrl" among={[['', 'Ask'], ...choices.sameUrl]} />}
          <Text
            name="headers"
            lines={2}
            example="Name: value"
            hint="One on each line. They are stored with each call, so put credentials into the upstream."
          />
        </Folded>
        {idQuestion.value !== undefined && <IdQuestion asked={idQuestion.value} />}
        <button
          type="submit"
          class={preview.value === undefined && sent.value === undefined ? 'main' : ''}
          aria-disabled={isSending()}
        >
          Preview the calls
        </button>
        <Status of="preview" />
      </form>
    </section>
  );
}

/**
 * The upstreams that the page offers. Only the scope `admin` lists them; other keys get the names in their tenant's
 * latest batches.
 */
function useUpstreamNames(): Polled<readonly string[]> {
  const [path, limit] = may('admin') ? ['/admin/upstreams', 1_000] : ['/v1/batches', latestBatches];
  const { data, ...rest } = usePolled<ListUpstreamsData | ListBatchesData>(path, { limit });
  const names = data?.items.flatMap((item) => ('batch_id' in item ? item.upstreams : [item.name]));
  return { ...rest, ...(names && { data: [...new Set(names)] }) };
}
