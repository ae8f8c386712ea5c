/** This version opens the data of each release between the oldest and the previous one. */
import { previousVersion } from '../../support/releases/previous-version.ts';
import { releases } from '../../support/releases/recordings.ts';
import { testStoredData } from './stored-data.ts';

await testStoredData(releases.slice(1).filter((release) => release !== previousVersion));
