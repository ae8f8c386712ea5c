/** Runs before tap starts several suites, so that they do not all build at once. */
import { buildIfStale } from './built.ts';

buildIfStale();
