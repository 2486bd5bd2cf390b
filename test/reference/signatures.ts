/** Puts the signatures of the functions that each heading of docs/api.md names at the end of its section. */
import { format } from 'prettier';
import ts from 'typescript';
import { instances, type Declarations } from './declarations.ts';
import { paragraphs, signatureBlock } from './markdown.ts';

const printWidth = 110;
const generated = /\n\n```ts signature\n[^]*?\n```(\n\nTypes: .*)?/g;
const section = /(?<=\n)(### .*)[^]*?(?=\n\n#|\n?$)/g;

export async function formatted(source: string): Promise<string> {
  return (
    await format(source, { parser: 'typescript', printWidth, singleQuote: true, objectWrap: 'collapse' })
  ).replace(/;\n$/, '');
}

/** Breaks a long signature into lines. `rest` is what follows the name. */
export async function signature(name: string, rest: string): Promise<string> {
  if (name.length + rest.length <= printWidth || !/^[<(]/.test(rest)) return name + rest;
  const placeholder = 'function f'.padEnd(name.length, 'f');
  return name + (await formatted(placeholder + rest)).slice(placeholder.length);
}

/** Everything that needs a heading, under names such as `connect` and `db.queues.list`. */
function publicCalls(declarations: Declarations): Map<string, ts.Symbol> {
  const calls = new Map<string, ts.Symbol>();
  for (const { name, symbol } of declarations.exports) {
    if (symbol.flags & ts.SymbolFlags.Function) {
      calls.set((symbol.valueDeclaration as ts.FunctionDeclaration).name.text, symbol);
    } else if (name in instances) {
      for (const member of declarations.membersOf(symbol))
        calls.set(`${instances[name].variable}.${member.name}`, member);
    }
  }
  for (const { variable } of Object.values(instances)) calls.delete(variable);
  return calls;
}

const namesIn = (heading: string): string[] => [...heading.matchAll(/`([\w.]+)[^`]*`/g)].map(([, name]) => name);

/** @throws if a public function has no heading, or a heading names something else. */
export async function withSignatures(
  page: string,
  declarations: Declarations,
  linksTo: (types: Set<ts.Symbol>) => string,
): Promise<string> {
  const calls = publicCalls(declarations);
  const headings = [...page.matchAll(section)].map(([, heading]) => heading);
  const documented = headings.flatMap(namesIn);
  const faults = [
    ...[...calls.keys()].filter((name) => !documented.includes(name)).map((name) => `${name} needs a heading`),
    ...documented.filter((name) => !calls.has(name)).map((name) => `${name} is not public`),
  ];
  if (faults.length > 0) throw new Error(`docs/api.md: ${faults.join('; ')}`);

  const blocks = new Map<string, string>();
  for (const heading of headings) {
    const used = new Set<ts.Symbol>();
    const lines = namesIn(heading).flatMap((name) =>
      calls.get(name).declarations.map((declaration) => signature(name, declarations.afterName(declaration, used))),
    );
    const links = linksTo(used);
    blocks.set(heading, paragraphs(signatureBlock(await Promise.all(lines)), links && `Types: ${links}`));
  }
  return page
    .replace(generated, '')
    .replace(section, (prose, heading: string) => paragraphs(prose, blocks.get(heading)));
}
