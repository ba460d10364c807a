import type { DatabaseConnector } from './driver-interface.ts';

/** Loads the database drivers, which only commands that connect to a database need. */
export async function loadDatabaseDrivers(): Promise<DatabaseConnector> {
  return (await import('./connector.ts')).databaseConnector;
}
