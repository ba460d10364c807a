import type { Databases } from './database.ts';

/** Loads the database drivers, which only commands that connect to a database need. */
export async function loadDatabaseDrivers(): Promise<Databases> {
  return (await import('./open.ts')).databases;
}
