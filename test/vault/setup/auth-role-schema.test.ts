import * as v from 'valibot';
import { describe, expect, it } from 'vitest';
import { createAuthRoleSchema } from '../../../src/vault/setup/auth-role-schema.ts';

const schema = createAuthRoleSchema({}, '1h');
const isAccepted = (claims: object): boolean =>
  v.is(schema, { method: 'jwt', audience: 'https://vault.example', match: 'glob', claims });

describe('a JWT role with a glob in sub', () => {
  it.each([
    'repo:*',
    'repo:*/app:*',
    'repo:*:ref:refs/heads/main',
    'repo:octo*',
    'repo*',
    'project_path:*',
    'project_path:octo*/app:*',
    'project_*',
    'repository_owner:octo*',
    'repository_owner_id:12*',
    'job_workflow_ref:octo*/ci/.github/workflows/deploy.yml@*',
  ])('is rejected if %s leaves the owner open', (sub) => {
    expect(isAccepted({ sub })).toBe(false);
    expect(isAccepted({ sub: ['repo:octo/*', sub], ref: 'refs/heads/main' })).toBe(false);
  });

  it.each([
    'repo:octo/*',
    'repo:octo/app:*',
    'repo:octo@*/app@*:ref:refs/heads/main',
    'project_path:octo/*',
    'repository_owner:octo:*',
    'system:serviceaccount:shop:*',
  ])('is accepted with %s', (sub) => {
    expect(isAccepted({ sub })).toBe(true);
  });

  it('is accepted if another claim names the owner', () => {
    expect(isAccepted({ sub: 'repo:*:environment:production', repository_owner: 'octo' })).toBe(true);
  });
});

describe('a JWT role with a glob in another claim', () => {
  it.each([
    ['repository', 'octo*'],
    ['repository', 'octo*/app'],
    ['repository', ['octo/app', 'octo*']],
    ['repository_owner', 'octo*'],
    ['repository_owner_id', '12*'],
    ['repository_id', '12*'],
    ['job_workflow_ref', 'octo*/ci/.github/workflows/deploy.yml@*'],
    ['project_path', 'octo*'],
    ['namespace_path', 'octo*'],
    ['project_id', '12*'],
    ['ci_config_ref_uri', 'gitlab.com/octo*'],
  ])('is rejected if %s is %j', (name, value) => {
    expect(isAccepted({ [name]: value })).toBe(false);
    expect(isAccepted({ [name]: value, repository_owner_id: '1234' })).toBe(true);
  });

  it.each([
    ['repository', 'octo/*'],
    ['repository', 'octo/app-*'],
    ['job_workflow_ref', 'octo/ci/.github/workflows/deploy.yml@*'],
    ['project_path', 'octo/*'],
    ['namespace_path', 'octo/team-*'],
    ['ci_config_ref_uri', 'gitlab.com/octo/*'],
    ['pipeline_slug', 'shop-*'],
  ])('is accepted if %s is %j', (name, value) => {
    expect(isAccepted({ [name]: value })).toBe(true);
  });
});
