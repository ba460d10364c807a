import { parseArgs } from 'node:util';

// Imported first: the modules of the tests read the server from the environment when they are loaded.
const { server } = parseArgs({ options: { server: { type: 'string' } }, strict: false }).values;
if (typeof server === 'string') process.env['QUORATE_TEST_SERVER'] = server;
