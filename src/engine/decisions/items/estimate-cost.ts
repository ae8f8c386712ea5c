/**
 * Estimates what a job costs under a rate limit that counts tokens or points. Suppose that the limit has
 * `"cost_from": {"bytes_per_unit": 4, "add": ["/max_tokens"]}`. A body of 2,000 bytes with `"max_tokens": 100` then
 * costs 2,000 / 4 + 100 = 600.
 *
 * An item's own entry in `costs` overrides the estimate. Without either, the item's `cost` applies. Sluice estimates
 * once, when it stores the item. `sql/windows/cost.sql` does the same for jobs that are older than the limit's
 * `cost_from`.
 */
import { jsonAt } from '../../../system/json/json-spans.ts';
import { type CostFrom, type Costs, largestCost, sumOfNumbers } from '../../model/definitions/costs.ts';

export interface PricingLimit {
  readonly name: string;
  readonly cost_from?: CostFrom | null | undefined;
  /** The largest cost that it admits. Default: any. */
  readonly capacity?: number | null;
}

export interface PricedJob {
  readonly costs: Costs | null;
  /** JSON text of the body, or of the text to send as a JSON string; null: no body. */
  readonly body: string | null;
  readonly bodyIsText: boolean;
  readonly bodyIsBase64?: boolean;
}

// The parts of `filePattern`, which finds the base64 files in a body.
const dataUrlStart = /[:,[]\s*"data:[^",]{0,100};base64,/;
/**
 * OpenAI has `file_data` and `input_audio.data`, Anthropic `source.data`, and Gemini `inlineData.data`. Such a member can also hold
 * text, so it must begin with a whole line of base64. The shortest usual line has 60 characters.
 */
const memberStart = /"(?:file_)?data"\s*:\s*"(?:[\w+/-]|\\[/u]){60}/;
/**
 * Matches the end of a member's name, except for the listed names. A model reads those members as text, even if they
 * are encrypted, so they are never files.
 */
const otherName = /(?<!"(?:(?:encrypted_)?content|text|prompt|input|instructions|system|output|signature))"\s*:/;
/**
 * At least 255 characters of base64, which is more than a digest or an id has. PostgreSQL's patterns allow no higher
 * count. A capital letter must come early, which rules out lower-case hex digits.
 */
const longText = /\s*"[-\\a-z\d_+/]{0,40}[A-Z](?:[\w+/-]|\\[/u]){254}/;
const longStart = new RegExp(`(?:[,[]|${otherName.source})${longText.source}`);
/**
 * The rest of the string, in base64 or base64url, with escapes such as `\/`, `\u002B` and `\n`. It is a single
 * character class, so that V8 needs no stack for a long file.
 */
const rest = /[-\\\w+/=]*"/;
const filePattern = new RegExp(
  `(?:${dataUrlStart.source}|${memberStart.source}|${longStart.source})${rest.source}`,
  'g',
);

/** The costs of the job that are not its `cost`, with those that its limits estimate. null: there are none. */
export function costsOf(
  { costs, body, bodyIsText, bodyIsBase64 }: PricedJob,
  limits: readonly PricingLimit[],
): Costs | null {
  return withEstimates(costs, limits, () => {
    const text = body !== null && bodyIsText ? (JSON.parse(body) as string) : (body ?? '');
    return Buffer.from(text, bodyIsBase64 ? 'base64' : 'utf8');
  });
}

/** Adds the estimates of the limits that `costs` does not name. `readBody` is called only if there are any. */
export function withEstimates(
  costs: Costs | null,
  limits: readonly PricingLimit[],
  readBody: () => Buffer,
): Costs | null {
  const estimating = limits.filter(({ name, cost_from }) => cost_from && !Object.hasOwn(costs ?? {}, name));
  if (estimating.length === 0) return costs;
  const sent = readBody();
  const estimates = estimating.map((limit) => [limit.name, estimateCost(limit, sent)] as const);
  return { ...costs, ...Object.fromEntries(estimates) };
}

/**
 * The numbers that `add` points to, such as `max_tokens`, always count in full. The cost of the body's length and of
 * its files is a guess, so it never lifts the estimate above what the limit admits.
 */
function estimateCost(limit: PricingLimit, sent: Buffer): number {
  const { bytes_per_unit, per_file, add } = limit.cost_from!;
  const files = per_file === undefined ? { count: 0, bytes: 0 } : measureInlineFiles(sent);
  const ofFiles = files.count * (per_file ?? 0);
  const ofLength = bytes_per_unit === undefined ? 0 : Math.ceil((sent.length - files.bytes) / bytes_per_unit);
  // A member that is no number gives NaN, which the sum leaves out.
  const members = add && jsonAt(sent, add)?.map((json) => Number(json?.toString('latin1')));
  const ofMembers = sumOfNumbers(members ?? []);
  const fitting = Math.min(ofMembers + ofLength + ofFiles, limit.capacity ?? largestCost);
  return Math.min(Math.max(1, ofMembers, fitting), largestCost);
}

/**
 * Counts the base64 files in the JSON body of a request to a language model. A picture such as
 * `"data:image/png;base64,…"` costs far fewer tokens than its length suggests. So the estimate can leave out its bytes,
 * and charge the limit's `per_file` instead.
 *
 * A pattern finds the files, and the body is not parsed. Only a whole JSON string counts as a file, because a model
 * reads base64 inside a text as text. `fn.split_at_files` (sql/windows/cost.sql) has the same pattern.
 */
function measureInlineFiles(body: Buffer): { readonly count: number; readonly bytes: number } {
  const files = { count: 0, bytes: 0 };
  for (const [file] of body.toString('latin1').matchAll(filePattern)) {
    files.count += 1;
    files.bytes += file.length;
  }
  return files;
}
