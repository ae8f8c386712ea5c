/** A pace at its stated rate, against limiters that are given a list of arrivals. The limit is 20 a second. */
import t from 'tap';
import { nextPace } from '../../../../../../src/engine/decisions/targets/pace/pace-rule.ts';
import { ended, paceAfter, rateOf, spaced } from '../../../../../support/paces.ts';

const [usualMs, widestMs] = [51.5, 57.5];

interface Response {
  readonly status: 200 | 429 | 503;
  readonly retryAfterS?: number;
  readonly isJobsOwn?: boolean;
  /** Until the next call. */
  readonly stallS?: number;
}

function setup() {
  const rates = { statedRate: 1000 / usualMs, slowestStatedRate: 1000 / widestMs };
  let pace = paceAfter({ state: spaced({ rate: rates.statedRate, status: null }, {}, rates) });
  let nowS = 1;
  const gapMs = () => 1000 / rateOf(pace);
  /** Makes so many calls, and returns the gap after each refusal. */
  const call = (calls: number, respond: (nth: number, atMs: number) => Response) => {
    const gapsMs: number[] = [];
    for (let nth = 1; nth <= calls; nth += 1) {
      nowS += gapMs() / 1000;
      const { status, retryAfterS = null, isJobsOwn = false, stallS = 0 } = respond(nth, nowS * 1000);
      pace = nextPace(pace, ended(status, nowS, { retryAfterS, ...rates }), isJobsOwn).pace;
      nowS += retryAfterS ?? stallS;
      if (status !== 200) gapsMs.push(Math.round(10 * gapMs()) / 10);
    }
    return gapsMs;
  };
  return { call, gapMs };
}

const every = (calls: number, refusal: Response) => (nth: number) =>
  nth % calls === 0 ? refusal : { status: 200 as const };

for (const status of [429, 503] as const) {
  t.test(`a few ${status}s widen the gaps until calls that travel 4 ms longer do no harm`, async (t) => {
    let lastMs = 0;
    const refusals = setup().call(2000, (nth, atMs) => {
      const arrivesMs = atMs + 4 * (nth % 2);
      if (arrivesMs - lastMs < 50) return { status };
      lastMs = arrivesMs;
      return { status: 200 };
    });
    t.ok(refusals.length >= 2 && refusals.length <= 10, `${refusals.length} refusals`);
    t.ok(Math.max(...refusals) < 56, `gaps of ${refusals}`);
  });

  t.test(`frequent ${status}s use the whole margin before they lower the rate`, async (t) => {
    const gapsMs = setup().call(200, every(4, { status }));
    t.same(gapsMs.slice(0, 6), [53, 54.5, 56, 57.5, 57.5, 57.5]);
    t.ok(Math.max(...gapsMs) > 60);
  });

  t.test(`rare ${status}s that the whole margin does not prevent leave no margin`, async (t) => {
    for (const roundCalls of [[50], [100, 300]]) {
      const { call } = setup();
      const rounds = Array.from({ length: 60 }, (_, nth) => roundCalls[nth % roundCalls.length]!);
      const gapsMs = rounds.flatMap((calls) => call(calls, every(calls, { status })));
      t.equal(Math.max(...gapsMs), widestMs);
      t.same(new Set(gapsMs.slice(35)), new Set([usualMs]));
    }
  });
}

t.test('if refusals that seemed random grow without the margin, it returns, and then the search begins', async (t) => {
  const { call, gapMs } = setup();
  call(1400, every(50, { status: 429 }));
  t.equal(gapMs().toFixed(1), String(usualMs));
  const gapsMs = call(600, every(10, { status: 429 }));
  t.equal(
    gapsMs.find((each) => each > usualMs),
    widestMs,
  );
  t.ok(Math.max(...gapsMs) > widestMs);
});

t.test('a stall after a refusal begins no search, but an API that stays closed for seconds does', async (t) => {
  for (const [stallS, searches] of [
    [1, false],
    [5, true],
  ] as const) {
    const { call } = setup();
    call(6, every(2, { status: 429 }));
    call(2, every(2, { status: 429, stallS }));
    t.equal(call(40, every(40, { status: 429 }))[0]! > widestMs, searches);
  }
});

t.test('the gaps narrow slowly', async (t) => {
  const { call, gapMs } = setup();
  call(8, every(2, { status: 429 }));
  call(100, () => ({ status: 200 }));
  t.ok(gapMs() > 56.5);
  call(1300, () => ({ status: 200 }));
  t.equal(gapMs().toFixed(1), String(usualMs));
});

t.test(
  'after a long Retry-After, the whole margin applies at once, and the next refusal lowers the rate',
  async (t) => {
    const [first, second] = setup().call(400, every(200, { status: 429, retryAfterS: 30 }));
    t.equal(first, widestMs);
    t.ok(second! > 60);
  },
);

t.test("a refusal that seems the job's own neither widens nor narrows the gaps", async (t) => {
  const { call } = setup();
  t.same(call(6, every(3, { status: 503 })), [53, 54.5]);
  t.same(call(3, every(3, { status: 503, isJobsOwn: true })), [54.4]);
});

t.test('the refusals of one clump of calls widen the gaps once', async (t) => {
  t.same(
    setup().call(4, (nth) => ({ status: nth === 1 ? 200 : 429 })),
    [53, 53, 53],
  );
});

t.test('rare refusals are counted with the whole margin, although the gaps narrow between them', async (t) => {
  t.same(
    new Set(
      setup()
        .call(1000, every(50, { status: 429 }))
        .slice(6),
    ),
    new Set([widestMs]),
  );
});

t.test('with the whole margin, a refusal begins a search if it is expensive or one of too many', async (t) => {
  const stateAfter = (rate: number, retryAfterS: number, excess = 0) => {
    const stated = { statedRate: rate, slowestStatedRate: rate };
    const state = spaced({ rate }, { accepted: 20 }, stated);
    return paceAfter({ state, excess }, ended(429, 20 / rate, { retryAfterS, ...stated })).state.is;
  };
  t.equal(stateAfter(20, 0.4), 'at_stated_rate', 'under half a second is cheap');
  t.equal(stateAfter(0.5, 4), 'at_stated_rate', 'two gaps of a slow pace are cheap');
  t.equal(stateAfter(20, 1), 'tracking');
  t.equal(stateAfter(20, 0.4, 4), 'tracking');
});
