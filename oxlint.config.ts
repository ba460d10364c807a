import { defineConfig } from 'oxlint';

/** Of the rules that are not on by themselves, those that are on here. */
const strict = [
  'import/no-default-export',
  'no-array-constructor',
  'no-useless-constructor',
  'no-unused-expressions',
  'no-var',
  'node/no-top-level-await',
  'object-shorthand',
  'prefer-const',
  'prefer-rest-params',
  'prefer-spread',
  'typescript/consistent-type-exports',
  'typescript/no-confusing-void-expression',
  'typescript/no-deprecated',
  'typescript/no-dynamic-delete',
  'typescript/no-empty-object-type',
  'typescript/no-explicit-any',
  'typescript/no-extraneous-class',
  'typescript/no-generated-empty-object-type',
  'typescript/no-import-type-side-effects',
  'typescript/no-invalid-void-type',
  'typescript/no-misused-promises',
  'typescript/no-mixed-enums',
  'typescript/no-namespace',
  'typescript/no-non-null-asserted-nullish-coalescing',
  'typescript/no-non-null-assertion',
  'typescript/no-require-imports',
  'typescript/no-unnecessary-boolean-literal-compare',
  'typescript/no-unnecessary-condition',
  'typescript/no-unnecessary-template-expression',
  'typescript/no-unnecessary-type-arguments',
  'typescript/no-unnecessary-type-assertion',
  'typescript/no-unnecessary-type-constraint',
  'typescript/no-unnecessary-type-conversion',
  'typescript/no-unnecessary-type-parameters',
  'typescript/no-unsafe-argument',
  'typescript/no-unsafe-assignment',
  'typescript/no-unsafe-call',
  'typescript/no-unsafe-class-instance-assignment',
  'typescript/no-unsafe-enum-assignment',
  'typescript/no-unsafe-enum-comparison',
  'typescript/no-unsafe-function-type',
  'typescript/no-unsafe-member-access',
  'typescript/no-unsafe-return',
  'typescript/only-throw-error',
  'typescript/prefer-literal-enum-member',
  'typescript/prefer-promise-reject-errors',
  'typescript/prefer-reduce-type-parameter',
  'typescript/prefer-return-this-type',
  'typescript/related-getter-setter-pairs',
  'typescript/require-await',
  'typescript/unified-signatures',
  'typescript/use-unknown-in-catch-callback-variable',
];

export default defineConfig({
  plugins: ['typescript', 'import', 'node', 'oxc'],
  ignorePatterns: ['dist/', '.setup/', 'node_modules/', 'bin/toolchain/'],
  options: { typeAware: true, reportUnusedDisableDirectives: 'error' },
  categories: { correctness: 'error' },
  rules: {
    ...Object.fromEntries(strict.map((rule) => [rule, 'error'])),
    'eqeqeq': ['error', 'always', { null: 'ignore' }],
    'no-unused-vars': [
      'error',
      { argsIgnorePattern: '^_', varsIgnorePattern: '^_', destructuredArrayIgnorePattern: '^_' },
    ],
    // Vitest finds out from the braces that a hook wants nothing of it.
    'no-empty-pattern': ['error', { allowObjectPatternsAsParameters: true }],
    'typescript/ban-ts-comment': ['error', { minimumDescriptionLength: 10 }],
    'typescript/consistent-type-imports': ['error', { disallowTypeAnnotations: false }],
    'typescript/restrict-plus-operands': [
      'error',
      { allowAny: false, allowBoolean: false, allowNullish: false, allowNumberAndString: false, allowRegExp: false },
    ],
    'typescript/restrict-template-expressions': ['error', { allowNumber: true }],
    'typescript/return-await': ['error', 'error-handling-correctness-only'],
    'typescript/switch-exhaustiveness-check': ['error', { considerDefaultExhaustiveForUnions: true }],
    'no-control-regex': 'off', // what a terminal would obey is looked for
    'typescript/no-misused-spread': 'off', // shares and digests are ASCII
    'typescript/require-array-sort-compare': 'off', // only texts are sorted so
  },
  overrides: [
    {
      // What people see goes through the ui, and one boundary sets the exit status.
      files: ['src/**/*.ts'],
      rules: {
        'no-console': 'error',
        'no-restricted-properties': [
          'error',
          {
            object: 'process',
            property: 'exit',
            message: 'Throw a QuorateError; src/main/command-table.ts sets the exit status.',
          },
        ],
      },
    },
    { files: ['src/cli/terminal/**/*.ts', 'src/main/command-table.ts'], rules: { 'no-console': 'off' } },
    { files: ['src/main/command-table.ts', 'src/main/main.ts'], rules: { 'no-restricted-properties': 'off' } },
    // Scripts that Node runs as they stand may await; the bundle is CommonJS, which cannot.
    { files: ['action/*.ts', 'bin/*.ts'], rules: { 'node/no-top-level-await': 'off' } },
    { files: ['test/**/*.ts'], rules: { 'node/no-top-level-await': 'off', 'typescript/no-non-null-assertion': 'off' } },
    // Tools load their config by its default export.
    { files: ['*.config.ts'], rules: { 'import/no-default-export': 'off' } },
  ],
});
