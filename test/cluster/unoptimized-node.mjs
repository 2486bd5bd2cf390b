/** A node without the optimizing compiler, whose work a process that lives for seconds never repays. */
import v8 from 'node:v8';

v8.setFlagsFromString('--no-opt');
await import(new URL('../../dist/node/main.js', import.meta.url).href);
