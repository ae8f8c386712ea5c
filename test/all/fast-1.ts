import { runFastPart } from './run-fast.ts';

await runFastPart(1);
