/**
 * The one door from `run`, `submit` and `sync` to the code of the service. It only names its exports, so the build
 * dissolves it, and each command loads only what it uses.
 */

// Settings.
export { loadClientConfig } from '../../config.ts';
// What the service makes of an API's response.
export { blot } from '../../engine/decisions/credentials/redact-secrets.ts';
export { durationMs } from '../../engine/decisions/outcome/duration.ts';
export { namesFurtherPage, placeOfPage } from '../../engine/decisions/outcome/lookups/further-page.ts';
export { mayFollowEffect } from '../../engine/decisions/outcome/redirect.ts';
export { findPage } from '../../engine/decisions/outcome/suspects/suspect-page.ts';
export { findSigns } from '../../engine/decisions/outcome/suspects/suspect-signs.ts';
export type { Judged } from '../../features/failures/judge-jobs.ts';
export { maxGroups } from '../../features/failures/max-groups.ts';
// A run without a service.
export { errorAdvice, withoutServiceAdvice } from './error-advice.ts';
// What the service makes of an item.
export { derivedItem, invalidItems, keyedItems } from './items.ts';
export { forecastLocal } from './plan/forecast.ts';
export { type LocalFlags, localOptions } from './plan/options.ts';
export { planLocal } from './plan/plan.ts';
export type { FirstFailures } from './service/first-calls.ts';
export { openLocal, readLocal } from './service/open-local.ts';
export type { Local } from './service/start-local.ts';
export { findSuspectGroup } from './suspect-group.ts';
