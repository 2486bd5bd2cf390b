/** Writes docs/api-types.md: all exported types, and the other types that signatures name. */
import ts from 'typescript';
import { instances, type Declarations } from './declarations.ts';
import { anchorOf, code, escaped, generatedNotice, paragraphs, signatureBlock, table } from './markdown.ts';
import { notes } from './notes.ts';
import { formatted, signature } from './signatures.ts';

/** A type belongs to the first topic that matches its source file. */
const topics: [title: string, files: RegExp][] = [
  ['Connections and calls', /^client\/(options|embedded|config|connection|wire\/embedded|formats\/encryption)/],
  ['Keys, spaces and indexes', /^client\/(keys|data\/(indexes\/(?!first-row)|tables))/],
  ['Lists and watches', /^client\/(ranges|data\/calls\/(page|follow))/],
  [
    'Writes and transactions',
    /^client\/(transaction|data\/calls|data\/indexes\/first-row|wire\/messages\/(protocols|transaction))/,
  ],
  ['Workflows', /^client\/jobs\/workflow/],
  ['Queues and sagas', /^client\/jobs/],
  ['Participants', /^client\/joins/],
  ['Ledger and audit log', /^client\/(formats\/)?(ledger|audit)/],
  ['Users and roles', /^client\/admin\/access/],
  ['Backups', /^client\/backup/],
  ['Errors', /^client\/wire\/errors/],
  ['Adapters', /^client\/adapters/],
  ['Testing', /^node\/testing/],
  ['Administration', /./],
];
/** For aliases that are not exported. */
const helperTopic = 'Helper types';
const titles = [...topics.map(([title]) => title), helperTopic];

/** So many types inherit these options that they are only named. */
const commonOptions = /^(Operation|Write|Transaction|Connect|BackupStore)Options$/;

/** Programs construct these classes. They only receive instances of the others. */
const constructed = /^(PermanentError|RetryLater|TryRefused|Random|\w+Store|CheckpointSaver)$/;

const introduction =
  'These are the options, results and classes of the [API](api.md). A `?` marks an optional field, and a name that ' +
  'ends in `Ms` is in milliseconds. Import a type from `dtp-cluster`, unless its section says otherwise.';

export class TypesPage {
  readonly #declarations: Declarations;
  readonly #olderFiles: ReadonlySet<string>;
  readonly #listed = new Set<ts.Symbol>();
  readonly #unusedNotes = new Set(Object.keys(notes));
  readonly #faults = new Set<string>();

  /** The texts for `olderFiles` come from notes.ts instead of their comments. */
  constructor(declarations: Declarations, olderFiles: ReadonlySet<string>) {
    this.#declarations = declarations;
    this.#olderFiles = olderFiles;
    for (const { name, symbol } of declarations.exports) {
      if (symbol.flags & ts.SymbolFlags.Type && !(name in instances)) this.#listed.add(symbol);
    }
  }

  /** Links to these types from `page`, and makes sure that they get a section. */
  linksTo(types: Iterable<ts.Symbol>, page: 'api.md' | 'api-types.md' = 'api-types.md'): string {
    return Array.from(types, (symbol) => {
      const name = this.#declarations.nameOf(symbol);
      if (!(name in instances)) this.#listed.add(symbol);
      const target = name in instances ? `api.md#${instances[name].section}` : `api-types.md#${anchorOf(name)}`;
      return `[${code(name)}](${target.replace(page, '')})`;
    }).join(', ');
  }

  async render(): Promise<string> {
    const sections = new Map<string, { topic: string; text: string }>();
    // The set grows during the loop.
    for (const symbol of this.#listed) {
      const name = this.#declarations.nameOf(symbol);
      if (sections.has(name)) this.#faults.add(`two types are named ${name}`);
      const [topic] = topics.find(([, files]) => files.test(this.#declarations.fileOf(symbol)));
      const isHelper = symbol.flags & ts.SymbolFlags.TypeAlias && this.#entryOf(symbol) === undefined;
      sections.set(name, { topic: isHelper ? helperTopic : topic, text: await this.#section(name, symbol) });
    }
    for (const name of this.#unusedNotes) this.#faults.add(`the note on ${name} is unused`);
    if (this.#faults.size > 0) throw new Error(`docs/api-types.md: ${[...this.#faults].join('; ')}`);

    const sorted = [...sections.keys()].sort().map((name) => sections.get(name));
    const contents = titles.map((title) => `- [${title}](#${anchorOf(title)})`).join('\n');
    const body = titles.flatMap((title) => [
      `## ${title}`,
      ...sorted.filter(({ topic }) => topic === title).map(({ text }) => text),
    ]);
    return `${paragraphs('# Options and results', generatedNotice, introduction, contents, ...body)}\n`;
  }

  async #section(name: string, symbol: ts.Symbol): Promise<string> {
    const declaration = symbol.declarations.find((each) => !ts.isVariableDeclaration(each));
    const entry = this.#entryOf(symbol);
    const origin = entry === undefined ? 'Not exported.' : entry.includes('/') ? `Exported by ${code(entry)}.` : '';
    const used = new Set<ts.Symbol>();
    const body = ts.isTypeAliasDeclaration(declaration)
      ? signatureBlock([await formatted(this.#declarations.printAlias(declaration, used))])
      : await this.#object(name, symbol, used);
    used.delete(symbol);
    const links = this.linksTo(used);
    return paragraphs(`### ${code(name)}`, this.#textOf(name, symbol), origin, body, links && `Types: ${links}`);
  }

  async #object(name: string, symbol: ts.Symbol, used: Set<ts.Symbol>): Promise<string> {
    const rows: string[][] = [];
    const common: string[] = [];
    for (const member of this.#declarations.membersOf(symbol)) {
      const owner = this.#declarations.ownerOf(member) ?? symbol;
      if (owner === symbol || !commonOptions.test(owner.name)) rows.push(this.#row(owner, member, used));
      else common.push(`[${code(member.name)}](#${anchorOf(owner.name)})`);
    }
    return paragraphs(
      signatureBlock(await this.#head(name, symbol.declarations[0] as ts.InterfaceDeclaration, used)),
      table(['name', 'type', 'meaning'], rows),
      common.length === 0 ? '' : `It also has ${common.join(', ')}.`,
    );
  }

  /** What a table cannot show: type parameters, base classes, constructors, and call and index signatures. */
  async #head(
    name: string,
    declaration: ts.InterfaceDeclaration | ts.ClassDeclaration,
    used: Set<ts.Symbol>,
  ): Promise<string[]> {
    const print = (node: ts.Node): string => this.#declarations.print(node, used);
    const parameters = declaration.typeParameters ? `<${declaration.typeParameters.map(print).join(', ')}>` : '';
    if (ts.isClassDeclaration(declaration)) {
      const constructors = constructed.test(name) ? declaration.members.filter(ts.isConstructorDeclaration) : [];
      const signatures = constructors.map((each) => signature(`new ${name}`, this.#declarations.afterName(each, used)));
      return [
        [`class ${name}${parameters}`, ...(declaration.heritageClauses ?? []).map(print)].join(' '),
        ...(await Promise.all(signatures)),
      ];
    }
    const unnamed = declaration.members.filter((member) => member.name === undefined).map(print);
    if (unnamed.length > 0) return [await formatted(`interface ${name}${parameters} { ${unnamed.join('; ')} }`)];
    return parameters === '' ? [] : [`interface ${name}${parameters}`];
  }

  #row(owner: ts.Symbol, member: ts.Symbol, used: Set<ts.Symbol>): string[] {
    const name = `${this.#declarations.nameOf(owner)}.${member.name}`;
    const text = this.#textOf(name, member);
    if (text === '') this.#faults.add(`${name} needs a comment or a note`);
    const types = member.declarations.map((declaration) => {
      const named = new Set<ts.Symbol>();
      const type = this.#declarations.afterName(declaration, named).replace(/^\??(: | = )?/, '');
      if (named.size === 1) return this.linksTo(named).replace(/`\w+`/, () => code(type));
      for (const each of named) used.add(each);
      return code(type);
    });
    return [code(member.name + (member.flags & ts.SymbolFlags.Optional ? '?' : '')), types.join(' or '), text];
  }

  #textOf(name: string, symbol: ts.Symbol): string {
    if (!this.#olderFiles.has(this.#declarations.fileOf(symbol)))
      return escaped(this.#declarations.hoverTextOf(symbol));
    this.#unusedNotes.delete(name);
    return notes[name] ?? '';
  }

  #entryOf(symbol: ts.Symbol): string | undefined {
    return this.#declarations.exports.find((each) => each.symbol === symbol)?.entry;
  }
}
