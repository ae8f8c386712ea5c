/** The figures of `npm run bench` as Markdown. A table without rows is left out, and so is a ratio to a contender that did not run. */
import { type Contender, type Phase, type Rates, type Times, trickleRate } from './contender.ts';
import { inWords, pairRatios, percentile, spread, spreadInWords } from './figures.ts';
import { type Machine, machineInWords } from './results.ts';
import type { CommandRun } from './run-command.ts';

interface Series<Run> {
  readonly contender: Contender;
  /** One for each round. */
  readonly runs: Run[];
}

export interface Measured {
  readonly rated: ReadonlyArray<Series<Rates>>;
  readonly sending: ReadonlyArray<Series<Phase>>;
  readonly trickling: ReadonlyArray<Series<Phase>>;
  readonly timed: ReadonlyArray<Series<Times>>;
  /** Of `sluice run`, one for each round. */
  readonly commandRuns: CommandRun[];
}

type Column<Run> = readonly [header: string, cell: (row: Series<Run>) => string];

const intake = (run: Rates): Phase => run.intake;
const drain = (run: Rates): Phase => run.drain;
const whole = (run: Phase): Phase => run;

export function report(
  { rated, sending, trickling, timed, commandRuns }: Measured,
  machine: Machine,
  rounds: number,
): string {
  const ofKind = (...kinds: Array<Contender['kind']>) =>
    rated.filter(({ contender }) => kinds.includes(contender.kind));
  const plain = ofKind('sluice').filter(({ contender }) => contender.id === 'sluice');
  const loaded = ofKind('loaded');
  return [
    `Commit ${machine.commit ?? 'unknown'}, ${machine.memoryGb} GB, ${machineInWords(machine)}.\n` +
      `Rounds: ${rounds}. A cell has the median, and in brackets the least and the most. A ratio divides runs of the same round.\n` +
      'The columns in µs have the processor time per job.',
    table('One event at a time', sending, [
      ...phaseColumns(whole, 'events per second'),
      ...sending.filter(({ contender }) => contender.kind === 'sluice').map((ours) => ratioOf(ours, whole)),
    ]),
    table(`${trickleRate} events a second`, trickling, [
      ...phaseColumns(whole, 'events per second'),
      ...trickling
        .filter(({ contender }) => contender.kind === 'sluice')
        .map(
          (ours): Column<Phase> => [
            `store of ${ours.contender.name} ÷ row`,
            (row) => ratioCell(ours, row, (run) => run.storeUs),
          ],
        ),
    ]),
    table('Calls per second', ofKind('sluice', 'previous', 'peer', 'floor'), [
      ['jobs', ({ runs }) => inWords(runs[0]!.jobs)],
      ...phaseColumns(drain, 'calls per second'),
      ...ofKind('sluice').map((ours) => ratioOf(ours, drain)),
    ]),
    runCommandInWords(commandRuns, plain[0]),
    table('Items stored per second', ofKind('sluice', 'previous', 'peer'), [
      ...phaseColumns(intake, 'items per second'),
      ...plain.map((ours) => ratioOf(ours, intake)),
    ]),
    table('Time to call', timed, latencyColumns(timed)),
    table('Sluice with a full database', loaded.length === 0 ? [] : [...plain, ...loaded], [
      ...phaseColumns(drain, 'calls per second'),
      ...plain.map((base) => ratioTo(base, (run) => run.drain.perSecond)),
      ...plain.map((base) => ratioTo(base, (run) => run.drain.storeUs, 'store')),
    ]),
  ]
    .filter((section) => section !== '')
    .join('\n\n');
}

function runCommandInWords(runs: readonly CommandRun[], service: Series<Rates> | undefined): string {
  if (runs.length === 0) return '';
  const rates = runs.map(({ perSecond }) => perSecond);
  const serviceRates = service?.runs.map(({ drain }) => drain.perSecond);
  const ratio = serviceRates && spreadInWords(pairRatios(rates, serviceRates), inHundredths);
  return (
    `\`sluice run\` makes ${spreadInWords(spread(rates))} calls per second${ratio ? `, ${ratio} of the service` : ''}. ` +
    `The whole command takes ${spreadInWords(spread(runs.map(({ seconds }) => seconds)))} s for ${inWords(runs[0]!.rows)} rows.`
  );
}

function phaseColumns<Run>(phase: (run: Run) => Phase, rateHeader: string): Array<Column<Run>> {
  const cost = (header: string, name: keyof Phase): Column<Run> => [
    header,
    ({ runs }) => {
      const { median } = spread(runs.map((run) => phase(run)[name]));
      return median === 0 ? '' : inWords(Math.round(median));
    },
  ];
  return [
    [rateHeader, ({ runs }) => spreadInWords(spread(runs.map((run) => phase(run).perSecond)))],
    cost('worker, µs', 'workerUs'),
    cost('store, µs', 'storeUs'),
    cost('WAL bytes per job', 'walBytes'),
  ];
}

function latencyColumns(timed: Measured['timed']): Array<Column<Times>> {
  const p50 = ({ took }: Times) => percentile(took, 50);
  const upstreamP50 = ({ toUpstream }: Times) => percentile(toUpstream, 50);
  const ofAllRounds = (runs: Times[]) => runs.flatMap(({ took }) => took).sort((a, b) => a - b);
  const graphile = timed.filter(({ contender }) => contender.id === 'graphile');
  const previous = timed.filter(({ contender }) => contender.kind === 'previous');
  // The time that a live call adds is no time to the upstream.
  const unlessLive = ([header, cell]: Column<Times>): Column<Times> => [
    header,
    (row) => (row.contender.kind === 'live' ? '' : cell(row)),
  ];
  return [
    ['p50, ms', ({ runs }) => spreadInWords(spread(runs.map(p50)))],
    unlessLive(['p50 to the upstream, ms', ({ runs }) => spreadInWords(spread(runs.map(upstreamP50)))]),
    ['p99 of all rounds, ms', ({ runs }) => inWords(percentile(ofAllRounds(runs), 99))],
    ...graphile.map((base) => ratioTo(base, p50)),
    ...[...graphile, ...previous].map((base) => unlessLive(ratioTo(base, upstreamP50, 'to the upstream'))),
  ];
}

/** The rate of `ours`, divided by the rate of the row. */
function ratioOf<Run>(ours: Series<Run>, phase: (run: Run) => Phase): Column<Run> {
  return [`${ours.contender.name} ÷ row`, (row) => ratioCell(ours, row, (run) => phase(run).perSecond)];
}

/** The figure of the row, divided by the figure of `base`. */
function ratioTo<Run>(base: Series<Run>, figure: (run: Run) => number, what = 'row'): Column<Run> {
  return [`${what} ÷ ${base.contender.name}`, (row) => ratioCell(row, base, figure)];
}

function ratioCell<Run>(dividend: Series<Run>, divisor: Series<Run>, figure: (run: Run) => number): string {
  if (dividend === divisor) return '';
  return spreadInWords(pairRatios(dividend.runs.map(figure), divisor.runs.map(figure)), inHundredths);
}

function inHundredths(ratio: number): string {
  return ratio.toFixed(2);
}

function table<Run>(title: string, rows: ReadonlyArray<Series<Run>>, columns: ReadonlyArray<Column<Run>>): string {
  if (rows.length === 0) return '';
  const all: Array<Column<Run>> = [['', ({ contender }) => contender.name], ...columns];
  const lines = [
    all.map(([header]) => header),
    all.map(() => '---'),
    ...rows.map((row) => all.map(([, cell]) => cell(row))),
  ];
  return `### ${title}\n\n${lines.map((cells) => `|${cells.map((cell) => (cell ? ` ${cell} ` : ' ')).join('|')}|`).join('\n')}`;
}
