/** Writes the snapshot `openapi/openapi.json`. With `--check` it writes nothing, and exits 1 if the file differs from the routes. */
import { openApiText } from '../src/compose/openapi/thread.ts';
import { keepGenerated } from './generated-file.ts';

await keepGenerated('openapi/openapi.json', await openApiText(), 'the routes', 'npm run openapi');
