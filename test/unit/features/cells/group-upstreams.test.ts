import t from 'tap';
import { groupUpstreams } from '../../../../src/features/cells/group-upstreams.ts';

const limit = (upstreams: string[], queues: string[] = [], scope: 'fleet' | 'process' = 'fleet') => ({
  upstreams,
  queues,
  scope,
});

t.test(
  'upstreams are joined by a limit, by a chain of limits and by a limited queue, and by nothing else',
  async (t) => {
    const groups = groupUpstreams(['a', 'b', 'c', 'd', 'e', 'f'], {
      alone: limit(['f']),
      first: limit(['a', 'c']),
      second: limit(['d'], ['sms']),
      'in-process': limit(['a', 'b'], [], 'process'),
      chain: limit(['c', 'e']),
      queue: limit(['b'], ['sms', 'mail']),
      'only-queue': limit([], ['slow']),
    });
    t.same(groups, [
      { upstreams: ['a', 'c', 'e'], queues: [], limits: ['first', 'chain'] },
      { upstreams: ['b', 'd'], queues: ['sms', 'mail'], limits: ['second', 'queue'] },
      { upstreams: ['f'], queues: [], limits: ['alone'] },
      { upstreams: [], queues: ['slow'], limits: ['only-queue'] },
    ]);
  },
);
