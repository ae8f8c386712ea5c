/** `npm run bench` compares Sluice with other job queues. `npm run bench -- load NAME` measures Sluice under one kind of load. */
await (process.argv[2] === 'load' ? import('./loads/main.ts') : import('./compare.ts'));
