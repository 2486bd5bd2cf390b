/** The generated update.sh, run against a scripted kubectl. */
import { expect, it } from 'vitest';
import { updateScript } from '../../../client/cli/deploy/kubernetes/update-script.ts';
import { runTool, useProjects } from './folders.ts';

const newProject = useProjects();

/** Each pod is a file with its revision and readiness. An evicted pod returns updated, but is not ready yet. */
const kubectl = `#!/bin/sh
case "$*" in
  *topology*|*nodeName*) ;;
  *statefulset/shop*) printf '2 3 2 new %s' "$(grep -l True shop-? | wc -l)" ;;
  *exec*) shift 5; "$@" ;;
  *delete*) echo "\${4#pod/} deleted" >> log; echo new/False/ > "\${4#pod/}" ;;
  *pod/*) cat "\${4#pod/}" ;;
  *eviction*)
    pod=$(basename "$(dirname "$3")")
    grep -q "\\"name\\":\\"$pod\\"" || exit 1
    if grep -q lost shop-?; then echo 'disruption budget' >&2; exit 1; fi
    if [ -e refuse ]; then cat refuse >&2; rm refuse; exit 1; fi
    echo "$pod with $(grep -l True shop-? | grep -vc "$pod") others ready" >> log
    echo new/False/ > "$pod" ;;
esac
`;
/** Every third pause, the updated pods become ready. */
const sleep = `#!/bin/sh
echo >> pauses
[ $(($(wc -l < pauses) % 3)) -ne 0 ] || sed -i 's,new/False,new/True,' shop-?
`;

function update(pods: string[], refusal?: string) {
  const project = newProject();
  project.write('kubectl', kubectl, 0o755);
  project.write('sleep', sleep, 0o755);
  const evacuation = (state: string, at: number) => ({
    kind: 'evacuate',
    node: `shop-${at}v2`,
    state: state.includes('lost') ? 'done' : 'waiting',
  });
  project.write('dtp', `#!/bin/sh\necho '${JSON.stringify({ healing: pods.map(evacuation) })}'; exit 1`, 0o755);
  project.write('log', '');
  if (refusal !== undefined) project.write('refuse', refusal);
  pods.forEach((state, at) => project.write(`shop-${at}`, `${state}/\n`));
  const env = { PATH: `${project.folder}:${process.env.PATH}` };
  const result = runTool(['sh', '-c', updateScript('shop', 'default')], { cwd: project.folder, env });
  return { ...result, evicted: project.read('log').split('\n').filter(Boolean) };
}

it.each([
  [
    ['old/True', 'old/True', 'old/True'],
    [2, 1, 0],
  ],
  [
    ['old/False', 'old/True', 'old/True'],
    [0, 2, 1],
  ],
  [
    ['new/False', 'old/True', 'old/True'],
    [2, 1],
  ],
  [['new/False', 'new/False', 'new/False'], []],
])('from %j, it evicts a pod only while the others are ready', (pods, order) => {
  expect(update(pods)).toMatchObject({ code: 0, evicted: order.map((at) => `shop-${at} with 2 others ready`) });
});

it('waits for the disruption budget, and stops at any other error', () => {
  const pods = ['old/True', 'new/True', 'new/True'];
  const budget = "Cannot evict pod as it would violate the pod's disruption budget.";
  expect(update(pods, budget)).toMatchObject({ code: 0, evicted: [expect.any(String)] });
  expect(update(pods, 'Forbidden')).toMatchObject({ code: 1, output: 'Forbidden\n', evicted: [] });
});

it('replaces the other pods although an evacuated one uses up the budget', () => {
  expect(update(['old/True', 'old/False/lost', 'old/True'])).toMatchObject({
    code: 0,
    output: expect.stringMatching(/Waiting for shop-2[^]*Evacuated: shop-1/),
    evicted: ['shop-2 deleted', 'shop-0 deleted'],
  });
});
