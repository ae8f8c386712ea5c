/** How Sluice names itself to upstreams. */
import { version } from '../../../system/version.ts';

export const userAgent = `sluice/${version}`;
