/** The API reference has a heading for each public function and method, and for nothing else. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import ts from 'typescript';
import { expect, it } from 'vitest';
import { root } from '../tidy/sources.ts';

/** The exported types whose methods are listed, and what the reference calls their instances. */
const instances = { Database: 'db', Transaction: 'tx', Snapshot: 'snapshot', Job: 'job', Worker: 'worker' };

const entry = path.join(root, 'dist/client/index.d.ts');
const program = ts.createProgram([entry], { module: ts.ModuleKind.NodeNext, lib: ['lib.es2022.d.ts'], types: [] });
const checker = program.getTypeChecker();

const isPublic = (member) =>
  /^[a-z]/i.test(member.name) && !member.getJsDocTags(checker).some(({ name }) => name === 'internal');

/** Properties of `db` that are objects, such as `db.ledger`, contribute their own methods. */
function membersOf(owner, type) {
  return checker
    .getPropertiesOfType(type)
    .filter(isPublic)
    .flatMap((member) => {
      const [name, memberType] = [`${owner}.${member.name}`, checker.getTypeOfSymbol(member)];
      const isMethod = memberType.getCallSignatures().length > 0;
      return [{ name, isMethod }, ...(owner === 'db' && !isMethod ? membersOf(name, memberType) : [])];
    });
}

const members = checker
  .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(entry)))
  .flatMap((alias) => {
    const symbol = alias.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(alias) : alias;
    if (alias.name in instances) return membersOf(instances[alias.name], checker.getDeclaredTypeOfSymbol(symbol));
    return symbol.flags & ts.SymbolFlags.Function ? [{ name: alias.name, isMethod: true }] : [];
  });

const headings = readFileSync(path.join(root, 'docs/api.md'), 'utf8').match(/^### .*$/gm);
const documented = headings.flatMap((heading) => [...heading.matchAll(/`([\w.]+)[^`]*`/g)].map(([, name]) => name));

it('every public function and method has a heading', () => {
  const methods = members.filter(({ isMethod }) => isMethod).map(({ name }) => name);
  expect(methods).toEqual(expect.arrayContaining(['open', 'db.work', 'db.ledger.prove', 'tx.join', 'job.done']));
  expect(methods.filter((name) => !documented.includes(name))).toEqual([]);
});

it('every heading names a public member', () => {
  expect(documented.filter((name) => !members.some((member) => member.name === name))).toEqual([]);
});
