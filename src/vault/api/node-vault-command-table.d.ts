/** node-vault's command table, for which the package has no types. */
declare module 'node-vault/src/commands.js' {
  const commands: Readonly<Record<string, { readonly method: string; readonly path: string }>>;
  export default commands;
}
