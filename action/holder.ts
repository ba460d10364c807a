/*
 * The program that `quorate exec` runs for the later steps. It reports its variables to the supervisor, and lives until
 * its standard input closes. That also happens if the supervisor is killed, so quorate revokes in that case too.
 */

// quorate passes on PATH, and macOS adds the other one to every process.
const { PATH: _path, __CF_USER_TEXT_ENCODING: _encoding, ...variables } = process.env;

// A line on both streams: when the supervisor has read both, it has all of quorate's masks, whichever stream they use.
process.stdout.write(`::holder::${Buffer.from(JSON.stringify(variables)).toString('base64')}\n`);
process.stderr.write('::holder::\n');
process.stdin.resume();
