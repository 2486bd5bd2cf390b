/** The script that runs `dtp` in a pod as an administrator. Only pods can resolve the nodes' names, and no Secret has that user's key. */
import { clusterFileName } from '../../../config/cluster-file.ts';
import { shellWord } from '../target.ts';

export function adminScript(name: string, namespace: string, hasTls: boolean): string {
  const login =
    'receive user.pem; receive user.key; export DTP_TLS_CERTIFICATE=$folder/user.pem DTP_TLS_KEY=$folder/user.key';
  return `#!/bin/sh
# Written by dtp init --for kubernetes. It runs dtp in a pod as an administrator, for example: sh admin.sh user list
# POD chooses the pod, and DTP_TLS_CERTIFICATE the user. The user's key stays in the pod's memory while the command runs.
set -eu
name=${shellWord(name)}
namespace=${shellWord(namespace)}
here=$(dirname "$0")
certificate=\${DTP_TLS_CERTIFICATE:-$here/certs/user.administrator.pem}
key=\${DTP_TLS_KEY:-\${certificate%.*}.key}

if [ -z "\${POD-}" ]; then
  POD=$(kubectl --namespace "$namespace" get pods --selector "app.kubernetes.io/name=dtp-cluster,app.kubernetes.io/instance=$name" \\
    --output 'jsonpath={range .items[*]}{.status.conditions[?(@.type=="Ready")].status} {.metadata.name}{"\\n"}{end}' |
    sed -n 's/^True //p' | head -n 1)
fi

files=$(for file in "$here/${clusterFileName}"${hasTls ? ' "$certificate" "$key"' : ''}; do
  encoded=$(base64 < "$file") || exit 1
  echo $encoded | tr -d ' '
done)

in_pod() {
  command=$1
  shift
  { echo "$files"; case " $* " in *' --password '*) head -n 1 ;; esac; } |
    kubectl --namespace "$namespace" exec --stdin "\${POD:-$name-0}" -- sh -ec '
      folder=$(mktemp -d -p /dev/shm)
      trap "rm -r $folder" EXIT
      trap "exit 1" HUP INT PIPE TERM
      receive() { read -r line; echo "$line" | base64 -d > "$folder/$1"; }
      receive config.json${hasTls ? `; ${login}` : ''}
      '"$command" sh "$@"
}

case " $* " in
  *' --write-config '*)
    config=$(in_pod 'ln -s "$PWD/certs" $folder; dtp "$@" --config $folder/config.json >&2; cat $folder/config.json' "$@")
    printf '%s\\n' "\${config:?}" > "$here/${clusterFileName}"
    echo "Copied to $here/${clusterFileName}." ;;
  *) in_pod 'dtp "$@"' "$@" ;;
esac
`;
}
