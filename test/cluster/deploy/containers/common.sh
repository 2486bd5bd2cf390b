# What the steps of both deployments share. They run inside the lab, in the folder of the generated files.
project=/project/$target package=new
folder=$project/deploy/$target
mkdir -p "$folder" && echo '{}' >"$project/package.json" && cd "$folder"
programs=/built/dist/test/cluster/deploy/containers

dtp() { node "/packages/$package/dist/client/cli/main.js" "$@"; }
npx() { "$@"; }
says() { local output; output=$("${@:2}" 2>&1) || true; grep -E "$1" <<<"$output" || { echo "No \"$1\" in: $output"; return 1; }; }

# Runs dtp init with these flags, and prints the commands that it suggests.
printed() { dtp init --for "$target" --json "$@" | node -p 'JSON.parse(fs.readFileSync(0)).steps.join("\n")'; }

# Runs the shell examples under a heading of the manual. The second argument is a script for sed.
manual() {
  local commands
  commands=$(awk -v heading="### $1" '/^#/ { here = $0 == heading } /^```/ { code = $0 == "```sh"; next } here && code' /built/docs/containers.md)
  eval "$(sed "${2-}" <<<"${commands:?}")"
}

# So many members are up and in sync, and no partition is moving.
has_members() {
  { status --json || true; } | node -e 'const { nodes } = JSON.parse(fs.readFileSync(0));
    assert.equal(nodes.length, +process.argv[1]);
    assert(nodes.every((node) => node.reachable && !node.doubtful && !node.membership.moves));' "$1" || { sleep 4; false; }
}

client() { DTP_NODES=$nodes DTP_TLS_CERTIFICATE=$folder/certs/user.administrator.pem exec node "$programs/$1.js" "${@:2}"; }
audit() { (client audited-load "$project/acknowledged" audit); }

# Runs a command under load. The first argument is "planned" if no call may fail, and otherwise "fault".
under_load() {
  rm -f "$project/load.log"
  client audited-load "$project/acknowledged" "$1" >"$project/load.log" 2>&1 &
  load=$!
  trap 'kill $load 2>/dev/null || true; cat "$project/load.log"' EXIT
  await grep -q running "$project/load.log"
  "${@:2}"
  kill $load
  wait $load
}

# Sends a signal to the process of a node, but not to its supervisor.
signal() { kill "-$1" "$(pgrep -f "node/main.js .*--id $2 ")"; }
