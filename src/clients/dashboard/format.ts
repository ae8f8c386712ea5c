/** How figures and times read on the page: short, and in columns that line up. Times are in the browser's zone. */

/** A number stays on the line of its unit. */
const nb = '\u00a0';
const grouped = new Intl.NumberFormat('en');
const brief = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 });

/** 1,234,567 */
export function count(n: number): string {
  return grouped.format(n);
}

/** As `count` below 100,000; 1.2M above, where the exact number says nothing. */
export function shortCount(n: number): string {
  return n < 100_000 ? grouped.format(n) : brief.format(n);
}

/** `812 jobs`, `1 job` */
export function counted(n: number, thing: string): string {
  return `${count(n)} ${thing}${n === 1 ? '' : 's'}`;
}

/** Rounds down, so that 100 % means all. */
export function percent(share: number): string {
  return `${Math.floor(share * 100)}${nb}%`;
}

/** Two units at most: `450 ms`, `12 s`, `4 min 5 s`, `3 h 20 min`, `2 d 4 h`. */
export function duration(ms: number): string {
  if (ms < 1000) return `${Math.max(0, Math.round(ms))}${nb}ms`;
  if (ms < 9950) return `${(ms / 1000).toFixed(1).replace('.0', '')}${nb}s`;
  const seconds = Math.round(ms / 1000);
  if (seconds < 60) return `${seconds}${nb}s`;
  if (seconds < 3600) return twoUnits(seconds, 60, 'min', 's');
  if (seconds < 86_400) return twoUnits(Math.round(seconds / 60), 60, 'h', 'min');
  return twoUnits(Math.round(seconds / 3600), 24, 'd', 'h');
}

/** One unit, for how long ago something was: `12 s`, `4 min`, `3 h`, `2 d`. */
export function age(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 60) return `${seconds}${nb}s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)}${nb}min`;
  return seconds < 86_400 ? `${Math.floor(seconds / 3600)}${nb}h` : `${Math.floor(seconds / 86_400)}${nb}d`;
}

function twoUnits(small: number, size: number, bigName: string, smallName: string): string {
  const rest = small % size;
  return `${Math.floor(small / size)}${nb}${bigName}${rest === 0 ? '' : `${nb}${rest}${nb}${smallName}`}`;
}

/** `14:05:09`, or `14:05` without seconds; `3 Dec, 14:05` on another day. */
export function timeOfDay(at: string, nowMs: number, hasSeconds = true): string {
  const date = new Date(at);
  const isToday = date.toDateString() === new Date(nowMs).toDateString();
  const time = date.toTimeString().slice(0, isToday && hasSeconds ? 8 : 5);
  return isToday ? time : `${date.getDate()} ${date.toDateString().split(' ')[1]}, ${time}`;
}

/** `2026-12-03 14:05:09 UTC`, to compare with the log and the API. */
export function inUtc(at: string): string {
  return `${new Date(at).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
}

/** `14:05 UTC` means today. Other days have their date in front, or are written as in the API. */
const timeInSentence = /((?:\d{4}-\d\d-\d\d )?\b\d\d:\d\d(?::\d\d)? UTC|\d{4}-\d\d-\d\dT\d\d:\d\d:[\d.]+Z)/;

/** Splits a sentence of the service into its text and its times. */
export function splitAtTimes(text: string, nowMs: number): Array<string | { readonly at: string }> {
  return text.split(timeInSentence).map((part, index) => {
    if (index % 2 === 0) return part;
    const dated = part.includes('-') ? part : `${new Date(nowMs).toISOString().slice(0, 10)} ${part}`;
    const at = dated.replace(' UTC', 'Z').replace(' ', 'T');
    return Number.isNaN(Date.parse(at)) ? part : { at };
  });
}

/** `rejected_by_upstream` as words. */
export function words(code: string): string {
  return code.replaceAll('_', ' ');
}

/** Enough of an id to tell it from its neighbours: ids begin with the time, so the end differs. */
export function shortId(id: string): string {
  return `#${id.slice(-8)}`;
}

/** Deeper levels are not indented further, so the result grows only with the length of the text. */
const maxIndents = 20;

/** Changes only white space, so numbers keep their digits. Returns other text than JSON unchanged. */
export function indentJson(text: string): string {
  let depth = 0;
  const newLine = (change: number) => {
    depth += change;
    return `\n${'  '.repeat(Math.min(depth, maxIndents))}`;
  };
  try {
    JSON.parse(text);
    return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
      if (token === '{' || token === '[') return token + newLine(1);
      if (token === '}' || token === ']') return newLine(-1) + token;
      if (token === ',') return token + newLine(0);
      return token === ':' ? ': ' : token.trim();
    });
  } catch {
    return text;
  }
}
