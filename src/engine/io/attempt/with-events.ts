/** Searches the events of a response that is an event stream. Other work runs in between, because a stream can have megabytes. */
import { LongWork } from '../../../system/clock.ts';
import { contentTypeOf } from '../../decisions/outcome/answers/answer-text.ts';
import { isEventStream, searchEvents } from '../../decisions/outcome/answers/event-stream.ts';
import type { UpstreamAnswer } from '../../model/jobs/outcome.ts';

/** Returns any other response as it is. */
export async function withEvents(
  answer: UpstreamAnswer,
  wanted: Parameters<typeof searchEvents>[1],
): Promise<UpstreamAnswer> {
  if (!isEventStream(contentTypeOf(answer))) return answer;
  const work = new LongWork();
  const search = searchEvents(answer, wanted);
  let step = search.next();
  for (; !step.done; step = search.next()) await work.rest();
  return { ...answer, events: step.value };
}
