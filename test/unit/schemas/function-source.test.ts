/** What the hashes of an index function tell apart. */
import { createHash } from 'node:crypto';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { z as z3 } from 'zod/v3';
import { buildNameOf } from '../../../client/keys/identity/build.ts';
import { isEditedSource, sourceHashesOf } from '../../../client/keys/identity/function-source.ts';

const of = (program, k = 1) =>
  sourceHashesOf(runInNewContext(`(createHash) => { ${program.replaceAll('K', k)}\n}`)(createHash));

const buildOf = (program) => buildNameOf(of(program));

it.each([
  ["return (user) => user.age > 1_000 && user.kind === 'a' // Why", 'return e=>e.age>1e3&&e.kind===`a`'],
  ['return (t) => (t.open ? true : undefined)', 'return t=>t.open?!0:void 0'],
  ['return function (row) { return [row.a, 0.5,]; }', 'return a=>[a.a,.5]'],
  ['return ({ email }) => email.toLowerCase()', 'return({email:e})=>e.toLowerCase()'],
  [
    'function tidy(s) { return s.trim(); } return (u) => tidy(u.a)',
    'const m={f:e=>e.trim(),x:1};return e=>(0,m.f)(e.a)',
  ],
  ['return (u) => (u.gone ? undefined : true)', 'return e=>!e.gone||void 0'],
  ['return (u) => { const s = []; if (u.a) { s.push(1); } return s; }', 'return e=>{let t=[];e.a&&t.push(1);return t}'],
  ['return (u) => { if (!u.a || u.b !== "x") { return; } return u.c; }', 'return e=>e.a&&"x"===e.b?e.c:void 0'],
  ['return (u) => { const parts = u.a.split("@"); return parts[1]; }', 'return e=>e.a.split("@")[1]'],
  [
    'const day = 864e5; return (u) => typeof u.a === "number" && u.a / day',
    'return e=>"number"==typeof e.a&&e.a/(24*36e5)',
  ],
])('takes %s for the same source as %s', (written, built) => expect(buildOf(written)).toEqual(buildOf(built)));

it.each([
  ['{ const a = u.pop(), b = u.pop(); return [b, a]; }', '[u.pop(), u.pop()]'],
  ['{ const a = u.split(); return [a.pop(), a.pop()]; }', '[u.split().pop(), u.split().pop()]'],
  ['{ const f = u.trim; return f(); }', 'u.trim()'],
  ['{ if (u.a) { if (u.b) return 1; } return 2; }', 'u.a ? (u.b ? 1 : undefined) : 2'],
  ['!(u.a < 1) ? 1 : 2', 'u.a >= 1 ? 1 : 2'],
  ['(!u.a ?? u.b) ? 1 : 2', 'u.a && !u.b ? 2 : 1'],
  ['"a" + u.a', 'u.a + "a"'],
  ['u.split(RegExp(String.raw`\\s`))', 'u.split(RegExp(String.raw`s`))'],
  ['(({ length }) => u.pop() + length)(u)', '((a) => u.pop() + a.length)(u)'],
  [
    '{ for (var i of [1, 2]) u.push(() => i); return u[0](); }',
    '{ for (let i of [1, 2]) u.push(() => i); return u[0](); }',
  ],
  ['typeof { get a() { return 1; } }.a', 'typeof { a() { return 1; } }.a'],
  ['[...(function* () { return u; })()]', '[...(function () { return u; })()]'],
  ['1 < u.a', 'u.a < 1'],
  ['u.a == 1', 'u.a === 1'],
])('tells %s from %s', (a, b) => expect(buildOf(`return (u) => ${a}`)).not.toEqual(buildOf(`return (u) => ${b}`)));

it.each([
  'const limit = K; return (u) => u.age > limit',
  'const check = (u) => { throw new Error("code K"); }; return (u) => { try { check(u); } catch (e) { return e.message; } }',
  'const table = { Oslo: [K] }; return (s) => table[s.city]',
  'const table = new Map([[1, new Date(K)]]); return (s) => table.get(s.city)',
  'const cut = (s) => s.replace(/K/, ""), tidy = (s) => cut(s); return (u) => tidy(u.a)',
  'const rules = { n: K, cut(s) { return s.slice(this.n); } }; return (u) => rules.cut(u.a)',
  'const n = K; return (u) => { const all = []; all.push(u.a + n); return all; }',
  'const n = K; return (u) => { { const n = 0; } return u.a + n; }',
  'const config = { n: K }; return (u) => { const { n } = config; return u.a + n; }',
  'const salt = Uint8Array.of(K); return (u) => createHash("sha256").update(salt).update(u.a).digest()',
])('takes another K for an edit of %s', (program) => {
  expect(of(program)).toEqual({ ...of(program), isPartial: undefined });
  expect(isEditedSource(of(program, 1), of(program, 2))).toBe(true);
});

it.each([
  'const config = { n: 1, port: K }; return (u) => u.a + config.n',
  'const config = { n: 1, port: K }; return (u) => { const { n } = config; return u.a + n; }',
  'const n = K, other = () => n; return (u) => u.all.map((n) => n + u.n)',
])('ignores K in %s', (program) => expect(of(program, 1)).toEqual(of(program, 2)));

it.each([
  'const cache = new Map([[K, K]]); return (u) => cache.get(u.a) ?? cache.set(u.a, u.a).get(u.a)',
  'const cache = { K: K }, via = (c, a) => (c[a] ??= a); return (u) => via(cache, u.a)',
  'const words = new Intl.Segmenter([0, "en-US", "en-GB"][K]); return (u) => words.segment(u.a)',
  'let calls = K; return (u) => (calls++, u.a)',
])('takes another K for another build of %s', (program) => {
  const [a, b] = [of(program, 1), of(program, 2)];
  expect([a.state === b.state, isEditedSource(a, b), a.stable === b.stable]).toEqual([false, false, true]);
});

it.each([
  'return ((n, u) => u.a + n).bind(null, K)',
  'return (u) => u.a + this.n',
  'const rules = new (class { #n = K; add(a) { return a + this.#n; } })(); return (u) => rules.add(u.a)',
])('knows that it cannot read all of %s', (program) => expect(of(program).isPartial).toBe(true));

it('reads all of z.stringbool()', () => {
  const [yes, on] = ['yes', 'on'].map((word) =>
    sourceHashesOf((u) => u.a, z.object({ a: z.stringbool({ truthy: [word] }) })),
  );
  expect([yes.isPartial, yes.state === on.state]).toEqual([undefined, false]);
});

it('gives a statement one hash, wherever a cache makes the description end', () => {
  const program =
    'const cache = Array.from({ length: 400 }, (_, i) => i < K ? () => 1 : () => []); return (u) => (cache[u.a] ??= u.a)';
  expect(of(program, 1)).toMatchObject({ stable: of(program, 2).stable, isPartial: true });
});

const cut = (n) => (text) => text.slice(n);
it.each([
  ['zod', z.object, z.string(), (text) => z.string().default(text), (n) => z.string().transform(cut(n))],
  ['zod 3', z3.object, z3.string(), (text) => z3.string().default(text), (n) => z3.string().transform(cut(n))],
])('includes what %s does to the indexed field, and to no other', (_, object, plain, withDefault, transformed) => {
  const hashes = (city, note = plain) =>
    sourceHashesOf((s) => s.at.city.trim(), object({ at: object({ city, note }) }));
  for (const changed of [withDefault('a'), transformed(1)]) {
    expect(hashes(changed)).not.toEqual(hashes(plain));
    expect(hashes(changed).isPartial).toBeUndefined();
    expect(hashes(plain, changed)).toEqual(hashes(plain));
  }
  expect(hashes(withDefault('a'))).toEqual(hashes(withDefault('b')));
  expect(hashes(transformed(1))).toEqual(hashes(transformed(1)));
  expect(hashes(transformed(1))).not.toEqual(hashes(transformed(2)));
});

const nickOf = (user) => user.nick;
it.each([
  [true, (row) => row.user.nick],
  [true, (row) => nickOf(row.user)],
  [true, ({ user: { nick } }) => nick],
  [true, (row) => new Set(row.users.map(nickOf))],
  [true, (row) => new Set(['name', 'nick'].map((field) => row.user[field]))],
  [true, (row) => new Set(Object.values(row.user))],
  [true, (row) => JSON.stringify(row)],
  [true, (row) => row.user[row.user.name]],
  [true, (row) => row.user.name in row.user],
  [true, (row) => ({}).hasOwnProperty.call(row.user, row.user.name)],
  [true, ({ user: { name, [name]: value } }) => value],
  [true, (row) => Reflect.get(row.user, row.user.name)],
  [true, (row) => String(new URLSearchParams(row.user))],
  [false, (row) => ({ ann: 1 })[row.user.name]],
  [false, (row) => JSON.stringify(row.user.name)],
  [false, (row) => new Set(row.users.map((user) => user.name))],
])('counts an added field only if the function may read it: %s for %s', (counts, fn) => {
  const [before, after] = [{}, { nick: z.string().optional() }].map((more) => {
    const user = z.object({ name: z.string(), ...more });
    return sourceHashesOf(fn, z.object({ user, users: z.array(user) })).state;
  });
  expect(before !== after).toBe(counts);
});

it('ignores a schema that only declares what the function reads', () => {
  const fn = (row) => row.user.name.trim();
  expect(sourceHashesOf(fn, z.object({ user: z.object({ name: z.string() }) }))).toEqual(sourceHashesOf(fn));
});
