import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  expandPathVariables,
  parseEnvValueWithSecretReferences,
  parseSecretSelector,
  deriveEnvVariableName,
} from '../../src/credentials/parse-secret-references.ts';
import { parseRoleOption } from '../../src/credentials/parse-role-option.ts';
import { codeOf } from '../support/errors.ts';
import { isQuorateError } from '../../src/core/errors.ts';

const code = (call: () => unknown): Promise<string | undefined> => codeOf(Promise.resolve().then(call));

describe('a value of a .env file', () => {
  it('refers to a field by an address, or within a text', () => {
    const password = { path: 'secret/app', field: 'password' };
    expect(parseEnvValueWithSecretReferences('A', 'kv://secret/app/password')).toEqual([password]);
    expect(parseEnvValueWithSecretReferences('A', 'kv://secret/app#password')).toEqual([password]);
    expect(parseEnvValueWithSecretReferences('A', 'x:{{ kv://secret/app/password }}@{{kv://secret/app#a/b}}')).toEqual([
      ...['x:', password, '@'],
      ...[{ path: 'secret/app', field: 'a/b' }, ''],
    ]);
  });

  it.each(['plain', '', 'https://x/y', '{{ other }}', '$HOME'])('is a text where it refers to nothing: %j', (value) => {
    expect(parseEnvValueWithSecretReferences('A', value)).toBeUndefined();
  });

  it.each([
    'kv://',
    'kv://secret',
    'kv://secret/app',
    'kv://secret/../app/x',
    'kv://secret/app/',
    'x{{ kv://secret/app/a',
    'kv://secret/app/a,prefix=A',
  ])('is refused where it names no field: %s', async (value) => {
    expect(await code(() => parseEnvValueWithSecretReferences('A', value))).toBe('document-invalid');
  });
});

describe('--kv', () => {
  it('names a field and a variable, a field, or a whole secret', () => {
    const path = 'secret/team/app';
    expect(parseSecretSelector('secret/team/app#a=B')).toEqual({ path, field: 'a', name: 'B' });
    expect(parseSecretSelector('secret/team/app#a')).toEqual({ path, field: 'a', name: undefined });
    expect(parseSecretSelector('secret/team/app')).toEqual({ path, field: undefined, name: undefined });
  });

  it.each(['', '#a', 'secret', 'secret/app#', 'secret/app#a=1B', 'secret/app#a=', '/secret/app'])(
    'refuses %j',
    async (text) => {
      expect(await code(() => parseSecretSelector(text))).toBe('usage');
    },
  );

  it('makes variables of fields, but none that change how programs run', async () => {
    const name = (field: string): string => deriveEnvVariableName({ path: 'secret/app', field });
    expect(['db-password', 'apiKey', 'a.b'].map(name)).toEqual(['DB_PASSWORD', 'APIKEY', 'A_B']);
    for (const field of ['LD_PRELOAD', 'path', 'node-options', '1st', 'é']) {
      expect([field, await code(() => name(field))]).toEqual([field, 'usage']);
    }
  });
});

describe('the settings of a selector', () => {
  it('follow the path, the field or the name', () => {
    expect(parseSecretSelector('secret/app,prefix=APP_,names=keep')).toEqual({
      path: 'secret/app',
      prefix: 'APP_',
      keepsNames: true,
    });
    expect(parseSecretSelector('secret/app#a=B,version=3,decode=base64,as=file')).toEqual({
      path: 'secret/app',
      field: 'a',
      name: 'B',
      version: 3,
      isBase64: true,
      isFile: true,
    });
    expect(parseEnvValueWithSecretReferences('A', 'kv://secret/app/a,version=2')).toEqual([
      { path: 'secret/app', field: 'a', version: 2 },
    ]);
  });

  it('leave other commas in the path and the field', () => {
    expect(parseSecretSelector('secret/a,b#c,d=E')).toEqual({ path: 'secret/a,b', field: 'c,d', name: 'E' });
  });

  it.each(['version=0', 'version=x', 'prefix=1', 'names=upper', 'decode=hex', 'as=file,as=file'])(
    'refuse %s',
    async (settings) => {
      expect(await code(() => parseSecretSelector(`secret/app,${settings}`))).toBe('usage');
    },
  );

  it('keep a name as it is written, unless it changes how programs run', async () => {
    const name = (field: string, prefix = ''): string =>
      deriveEnvVariableName({ path: 'secret/app', field, prefix, keepsNames: true });
    expect([name('spring.datasource.password'), name('PATH', 'APP_')]).toEqual([
      'spring.datasource.password',
      'APP_PATH',
    ]);
    for (const field of ['LD_PRELOAD', 'npm_config_script_shell', '../x', 'a=b'])
      expect(await code(() => name(field)), field).toBe('usage');
    expect(await code(() => name('PRELOAD', 'LD_'))).toBe('usage');
  });

  it('are parsed or refused, whatever the text', () => {
    const piece = fc.constantFrom(
      'a',
      '/',
      '#',
      '=',
      ',',
      '?',
      '..',
      'version=1',
      'as=file',
      '{{',
      '}}',
      'kv://',
      '$A',
      '\n',
    );
    fc.assert(
      fc.property(fc.array(piece, { maxLength: 12 }), (pieces) => {
        const text = pieces.join('');
        for (const parse of [
          () => [parseSecretSelector(text)],
          () => parseEnvValueWithSecretReferences('A', text) ?? [],
        ]) {
          try {
            const paths = parse().flatMap((part) => (typeof part === 'string' ? [] : part.path.split('?', 1)));
            for (const path of paths) expect(path).toMatch(/^[^/]+(?:\/[^/]*)*$/);
          } catch (error) {
            if (!isQuorateError(error)) throw error;
          }
        }
      }),
      { seed: 27, numRuns: 2_000 },
    );
  });
});

describe('a variable in a path', () => {
  const expand = (path: string, value: string, unset: string[] = []): string =>
    expandPathVariables(parseSecretSelector(path), new Map([['STAGE', value]]), (name) => unset.push(name)).path;

  it('is replaced, or reported and kept if it is not set', () => {
    const unset: string[] = [];
    expect(expand('secret/$STAGE/${STAGE}_eu/$OTHER', 'prod', unset)).toBe('secret/prod/prod_eu/$OTHER');
    expect(unset).toEqual(['OTHER']);
  });

  it.each(['', '..', '../other', 'a?ttl=1h', 'a\nb'])('cannot be %j', async (value) => {
    expect(await code(() => expand('secret/$STAGE/app', value))).toBe('usage');
  });
});

describe('a role', () => {
  const shape = { option: '--cert', mount: 'pki', settings: ['ttl', 'ip'], example: 'web' };

  it('has its mount in front, and settings behind it', () => {
    expect(parseRoleOption('web', shape)).toEqual({ mount: 'pki', role: 'web', settings: new Map() });
    const settings = new Map([
      ['ttl', ['1h']],
      ['ip', ['::1', '127.0.0.1']],
    ]);
    expect(parseRoleOption('a/b/web,ttl=1h,ip=::1,ip=127.0.0.1', shape)).toEqual({
      mount: 'a/b',
      role: 'web',
      settings,
    });
  });

  it('keeps the commas of a target with several hosts', () => {
    const { settings } = parseRoleOption('app,target=postgresql://a,b/app,ttl=1h', {
      ...shape,
      settings: ['target', 'ttl'],
    });
    expect(Object.fromEntries(settings)).toEqual({ target: ['postgresql://a,b/app'], ttl: ['1h'] });
  });

  it.each(['', '/web', 'a//web', '../web', 'web,', 'web,other=1', 'web,ttl', 'we b'])(
    'is refused: %j',
    async (text) => {
      expect(await code(() => parseRoleOption(text, shape))).toBe('usage');
    },
  );
});
