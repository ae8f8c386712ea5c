/** This version opens the data of the oldest and the previous release. `stored-data-between.test.ts` has the others. */
import { previousVersion } from '../../support/releases/previous-version.ts';
import { releases } from '../../support/releases/recordings.ts';
import { testStoredData } from './stored-data.ts';

await testStoredData([releases[0], previousVersion]);
