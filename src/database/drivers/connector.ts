import type { DatabaseConnector } from './driver-interface.ts';

/** A connector that loads each database's driver on first use. */
export const databaseConnector: DatabaseConnector = {
  open: async (target, user, password, options) => {
    if (target.engine === 'postgresql') {
      return (await import('./postgresql.ts')).openPostgresql(target, user, password, options);
    }
    if (target.engine === 'redis') return (await import('./redis.ts')).openRedis(target, user, password, options);
    if (target.engine === 'mongodb') return (await import('./mongodb.ts')).openMongodb(target, user, password, options);
    return (await import('./mysql.ts')).openMysql(target, user, password, options);
  },
  isTrusted: async (target) => (await import('./postgresql.ts')).isPostgresqlCertificateTrusted(target),
};
