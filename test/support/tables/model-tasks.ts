/** The kinds of tables that the model sends, and what each row means to the person who has written it. */

export type Cells = Readonly<Record<string, string>>;

export interface Task {
  /** `replaces` and `merges` update a record. `notes` adds a text to it. `creates` makes a record that must exist once. */
  readonly effect: 'replaces' | 'merges' | 'notes' | 'creates';
  readonly method: string;
  readonly path: string;
  readonly options?: readonly string[];
  /** What the person adds if a refusal asks what the rows are. */
  readonly answer?: readonly string[];
  /** How a request selects one of two stores. `file`: each file is for one store, and its command has the header. */
  readonly store?: 'path' | 'cell' | 'file';
  /** The person has given no option that lets Sluice recognise an edited row, and so corrects only refused rows. */
  readonly keepsRows?: boolean;
  /** The person has not said that the rows are notes, so a table that came again would set old values. */
  readonly isSentOnce?: boolean;
  /** The request lacks the id, so that two rents can have equal requests. */
  readonly hidesId?: boolean;
}

const byId = ['--key-column', 'id'];
const sameUrl = ['--same-url', 'send'];
const storeCell = ['--header', 'X-Store: {store}'];
const ordered = (template: string) => ['--ordering-key', template];

const updateForms: ReadonlyArray<Omit<Task, 'effect' | 'method'>> = [
  { path: '/records/{id}' },
  { path: '/records/{id}', options: byId },
  { path: '/records?id={id}' },
  { path: '/records', options: byId },
  { path: '/records/{id}?price={price}', options: byId },
  { path: '/stores/{store}', options: byId, store: 'path', answer: ordered('/stores/{store}/{id}') },
  { path: '/records/{id}', options: storeCell, store: 'cell', answer: ordered('{store}/records/{id}') },
  { path: '/records/{id}', options: ['--header', 'X-Version: {version}'], answer: ordered('/records/{id}') },
  { path: '/records/{id}', store: 'file' },
];

const updates: readonly Task[] = [
  ...updateForms.flatMap((form): Task[] => [
    { ...form, effect: 'replaces', method: 'PUT' },
    { ...form, effect: 'merges', method: 'PUT' },
    { ...form, effect: 'merges', method: 'PATCH' },
  ]),
  { effect: 'merges', method: 'POST', path: '/records/{id}', options: ['--updates'] },
  { effect: 'merges', method: 'POST', path: '/records', options: ['--updates', ...byId] },
];

const notes: readonly Task[] = [
  { method: 'PUT', path: '/records/{id}', options: sameUrl },
  { method: 'PATCH', path: '/records?id={id}', options: sameUrl },
  { method: 'PATCH', path: '/records/{id}', options: [...sameUrl, ...byId] },
  { method: 'PUT', path: '/records', options: [...sameUrl, ...byId] },
  { method: 'POST', path: '/records/{id}/notes', options: sameUrl, answer: ['--merge-equal'] },
  { method: 'PATCH', path: '/records/{id}', isSentOnce: true },
].map((form) => ({ ...form, effect: 'notes', keepsRows: true }));

const posts: readonly Task[] = (
  [
    { options: byId },
    { answer: byId },
    { options: byId, hidesId: true, keepsRows: true },
    { options: byId, store: 'file' },
    { options: ['--merge-equal'], keepsRows: true },
    { options: ['--key-column', 'store', ...byId], store: 'path', path: '/stores/{store}' },
    { options: [...storeCell, '--key-column', 'store', ...byId], store: 'cell' },
  ] as const
).map((form) => ({ effect: 'creates', method: 'POST', path: '/records', ...form }));

/** Half of the seeds update records. */
export const tasksByTurn = [updates, posts, updates, notes] as const;

/** What a row or a request does at the API. */
export interface Write {
  readonly record: string;
  /** undefined: the write removes that member. */
  readonly members: Readonly<Record<string, string | undefined>>;
}

/** Each note counts as a record of its own. A row without values deletes its record. */
export function writeOf({ effect }: Task, { store = '', id, price, stock, note }: Cells): Write {
  const record = `${store}/${id}`;
  if (effect === 'notes') return { record: `${record} ${note}`, members: { note } };
  if (effect === 'replaces' || (price ?? stock) === undefined) return { record, members: { price, stock } };
  return { record, members: { ...(price && { price }), ...(stock && { stock }) } };
}
