/** The rules of a bulk load hold in every state of their model, and every rule is necessary. */
import { expect, it } from 'vitest';
import { effort } from '../effort.ts';
import { LoadingModel, type LoadingMistake, type LoadingScope } from './loading.ts';
import { search } from './search.ts';

const isLong = effort('large models') > 0;
const small: LoadingScope[] = [{ hasWriter: true, commandCrashes: 1 }, { crashes: 1 }, { lostDisks: 1 }];
const large: LoadingScope[] = [
  { commands: [1, 2], hasWriter: true },
  { commands: [1, 1], crashes: 1 },
  { lostDisks: 2, crashes: 1, commandCrashes: 1 },
  { hasWriter: true, lostDisks: 1, crashes: 1 },
  { hasWriter: true, hasMove: true },
  { hasMove: true, lostDisks: 1 },
];

it.each(isLong ? [...small, ...large] : small)('no property is violated in %j', (scope) => {
  const { fault, story, goals } = search(new LoadingModel(scope));
  expect({ fault, story }).toEqual({ fault: null, story: [] });
  expect(goals).toBeGreaterThan(0);
});

const shows: Record<LoadingMistake, readonly [LoadingScope, fault: string]> = {
  'the cluster is closed after one pass': [{ lostDisks: 2 }, 'serves clients'],
  'undecided votes are ignored': [{ hasWriter: true }, 'not empty'],
  'writes since the check for emptiness are ignored': [{ hasWriter: true }, 'not empty'],
  'the mark is confirmed before it is durable': [{ crashes: 2 }, 'serves clients'],
  'a resync does not bring the mark': [{ lostDisks: 2 }, 'serves clients'],
  'the cluster is opened after one pass': [{ lostDisks: 1 }, 'lacks the row'],
  'the cluster is opened with one replica': [{}, 'lacks the row'],
  'rows are confirmed before they are durable': [{ crashes: 1 }, 'lacks the row'],
  'confirmations of another view count': [{ hasMove: true }, 'lacks the row'],
  'the mark does not name its content': [{ commands: [1, 2] }, 'mixed'],
  'tombstones are collected during the load': [{}, 'counts as deleted'],
  'rows keep their old versions': [{}, 'old cluster'],
};

it.each(Object.keys(shows) as LoadingMistake[])('the mistake is found: %s', (mistake) => {
  const [scope, fault] = shows[mistake];
  expect(search(new LoadingModel(scope, mistake)).fault).toContain(fault);
});
