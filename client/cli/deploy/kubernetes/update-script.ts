/**
 * The script that updates the pods of a StatefulSet. It evicts them, because the API server checks an eviction against
 * the disruption budget, atomically with those of a machine that is being drained. It does not check a deletion.
 *
 * The budget counts an evacuated pod as down. While such pods alone use it up, nobody can evict a pod, so the script may
 * safely delete one.
 */
import { processId } from '../../local/process-names.ts';
import { shellWord } from '../target.ts';

/** Reads the output of `dtp status --json`, and prints the pods of which all members are evacuated. */
function printEvacuated(processes: number): string {
  const suffixes = JSON.stringify(Array.from({ length: processes }, (_, at) => processId('', at)));
  return (
    'JSON.parse(fs.readFileSync(0)).healing.filter((a) => a.kind + a.state == "evacuatedone")' +
    '.map((a) => a.node.replace(/v[0-9]+(?=(-[0-9]+)?$)(?<=-[0-9]+v[0-9]+)/, ""))' +
    `.filter((pod, _, all) => ${suffixes}.every((suffix) => all.includes(pod + suffix))).join(" ")`
  );
}

/** Reads the same, and arguments such as shop-0=a. Prints the flags of `dtp change`, or `busy` while that would be refused. */
const printZoneFlags = `
      const { nodes, failureDomains = [] } = JSON.parse(fs.readFileSync(0));
      const zones = new Map(process.argv.slice(1).map((pair) => pair.replace(/[._]/g, "-").split("=")));
      const flags = nodes.flatMap(({ id, url }) => {
        const zone = zones.get(new URL(url).hostname.split(".")[0]);
        const known = failureDomains.find((each) => each.kind == "zone" && each.nodes.includes(id))?.name?.split("/").pop();
        return !zone || zone.toLowerCase() == known?.toLowerCase() ? [] : ["--zone", id + "=" + zone];
      });
      flags.length > 0 && nodes.some((node) => node.membership?.moves) ? "busy" : flags.join(" ")`;

/** `login` is put before a `dtp` command that runs in a pod. */
export function updateScript(name: string, namespace: string, login = '', processes = 1): string {
  return `#!/bin/sh
# Written by dtp init --for kubernetes. Run it after each kubectl apply.
# It replaces outdated pods one at a time, and never stops a ready pod while another is down. It can be interrupted.
# It does not wait for a pod that the cluster has evacuated. To find those, it runs dtp status in a ready pod.
# At the end, it gives the members the zones of their machines. To skip that, set DTP_KEEP_ZONES=1.
set -eu
name=${shellWord(name)}
namespace=${shellWord(namespace)}
status='{.status.observedGeneration} {.status.updateRevision} {.status.availableReplicas}'
ready='{.status.conditions[?(@.type=="Ready")].status}'

get() { kubectl --namespace "$namespace" get "$1" --ignore-not-found --output "jsonpath=$2"; }

evacuated_by() {
  kubectl --namespace "$namespace" exec "$1" -- sh -c ${shellWord(`${login}dtp status --json | node -p "$0" 2>/dev/null`)} \\
    ${shellWord(printEvacuated(processes))}
}

said= refused= evacuated= rounds=0
pause() {
  [ "$1" = "$said" ] || echo "$1"
  said=$1
  sleep 2
}

assign_zones() {
  label='{.metadata.labels.topology\\.kubernetes\\.io/zone}' zones= at=0
  while [ "$at" -lt "$replicas" ]; do
    pod=$name-$at
    at=$((at + 1))
    zone=$(get "pod/$pod" "$label") && machine=$(get "pod/$pod" '{.spec.nodeName}') || return
    [ -n "$zone" ] || [ -z "$machine" ] || zone=$(get "node/$machine" "$label") || return
    if [ -n "$zone" ]; then zones="$zones $pod=$zone"; else echo "The machine of $pod has no label topology.kubernetes.io/zone."; fi
  done
  while [ -n "$zones" ]; do
    flags=$(kubectl --namespace "$namespace" exec "$up" -- sh -c 'dtp status --json | node -p "$0" "$@"' \\
      ${shellWord(printZoneFlags)} $zones) || return
    case $flags in
      '') return ;;
      busy) pause 'Waiting for the membership change'; sleep 8 ;;
      *) POD=$up sh "$(dirname "$0")/admin.sh" change $flags; return ;;
    esac
  done
}

while :; do
  state=$(get "statefulset/$name" "{.metadata.generation} {.spec.replicas} $status")
  [ -n "$state" ] || { echo "There is no StatefulSet $name in $namespace. Run kubectl apply -k . first." >&2; exit 1; }
  set -- $state
  [ "$1" = "\${3-}" ] || { pause 'Waiting for the StatefulSet controller'; continue; }
  replicas=$2 wanted=\${4-} available=\${5-0} down= outdated= broken= up= at=0
  while [ "$at" -lt "$replicas" ]; do
    pod=$name-$at
    at=$((at + 1))
    state=$(get "pod/$pod" "{.metadata.labels.controller-revision-hash}/$ready/{.metadata.deletionTimestamp}")
    case $state in
      "$wanted/True/") up=$pod ;;
      */True/) up=$pod outdated=$pod ;;
      "$wanted"/* | */*/?* | '') down="$down $pod" ;;
      *) down="$down $pod" broken=$pod ;;
    esac
  done
  awaited= needed=$replicas was_refused=$refused refused=
  # The question takes processor time from a serving node, so it is rare until a pod is found evacuated.
  rounds=$((rounds + 1))
  if [ -z "$down" ] || [ -z "$up" ]; then evacuated=
  elif [ -n "$evacuated" ] || [ $((rounds % 15)) -eq 1 ]; then evacuated=$(evacuated_by "$up") || evacuated=
  fi
  for pod in $down; do
    case " $evacuated " in
      *" $pod "*) needed=$((needed - 1)) ;;
      *) awaited="$awaited $pod" ;;
    esac
  done
  # An outdated pod that is down goes first, because the update may be its repair.
  if [ -n "$broken" ]; then pod=$broken
  elif [ -n "$awaited" ]; then pause "Waiting for$awaited"; continue
  elif [ "$available" -lt "$needed" ]; then pause 'Waiting until all pods are available'; continue
  elif [ -n "$outdated" ]; then pod=$outdated
  elif [ -n "$down" ]; then echo "$needed pods are ready and up to date. Evacuated:$down"; break
  else echo "All $replicas pods are ready and up to date."; break
  fi
  eviction='{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"'$pod'"}}'
  if answer=$(echo "$eviction" | kubectl create --raw "/api/v1/namespaces/$namespace/pods/$pod/eviction" -f - 2>&1); then
    pause "Replacing $pod"
  else
    case $answer in
      *'disruption budget'*)
        # Two refusals, and only evacuated pods were down in between: they alone use up the budget.
        if [ -n "$down" ] && [ -z "$awaited" ] && [ "$was_refused" = "$pod" ]; then
          kubectl --namespace "$namespace" delete "pod/$pod" --wait=false >/dev/null
          pause "Replacing $pod"
        else
          refused=$pod
          pause "The disruption budget does not allow the replacement of $pod yet"
        fi ;;
      *) echo "$answer" >&2; exit 1 ;;
    esac
  fi
done
[ -n "\${DTP_KEEP_ZONES-}" ] || assign_zones ||
  echo "Warning: the zones could not be set. Use: sh admin.sh change --zone $name-0=<zone>" >&2
`;
}
