/** The update.sh of Compose, run against a scripted docker. */
import { beforeAll, expect, it } from 'vitest';
import { deploy } from '../../../client/cli/deploy/deploy.ts';
import { runTool, useProjects } from './folders.ts';

const project = useProjects()();
beforeAll(() => deploy('compose', { out: project.folder, cluster: 'shop' }));

/** Each node has a variable with its state. A recreated or late node becomes ready in a pause, if a majority works. */
const mocks = `
is() { eval "state=\\$$1"; case " $2 " in *" $state "*) ;; *) return 1 ;; esac; }
count() { total=0; for id in n1 n2 n3; do if is $id "$1"; then total=$((total + 1)); fi; done; }
sleep() {
  [ $((slept += 1)) -lt 500 ] || exit 9
  count 'old late starting new'
  [ $total -ge 2 ] || return 0
  for id in n1 n2 n3; do
    if is $id starting; then eval $id=new; elif is $id late; then eval $id=old; fi
  done
}
docker() {
  case $2 in
    ps) is $6 stopped || echo container ;;
    exec) is $4 'old new' ;;
    up)
      mode=$3; shift 3
      for service in \${*:-n1 n2 n3}; do
        is $service 'starting new' || { eval $service=starting; count 'old new'; echo "$service:$total"; }
      done
      [ $mode = --detach ] || for service in "$@"; do until is $service new; do sleep; done; done ;;
  esac
}
slept=0 n1=$1 n2=$2 n3=$3
. ./update.sh`;

// The result has each recreated node with the number of nodes that were ready meanwhile.
it.each([
  ['old old old', 'n1:2 n2:2 n3:2'],
  ['new starting old', 'n3:2'],
  ['old old broken', 'n3:2 n1:2 n2:2'],
  ['stopped stopped stopped', 'n1:0 n2:0 n3:0'],
  ['broken broken broken', 'n1:0 n2:0 n3:2'],
  ['stopped broken broken', 'n1:0 n2:0 n3:2'],
  ['stopped late broken', 'n1:0 n3:2 n2:2'],
])('from the states %s', (states, expected) => {
  const { code, output } = runTool(['sh', '-c', mocks, 'sh', ...states.split(' ')], { cwd: project.folder });
  expect([code, output.match(/n\d:\d/g)?.join(' ')]).toEqual([0, expected]);
});
