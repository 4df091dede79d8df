# The functions with which procedures_test.go prepares a procedure and checks its result. They run with set -e, in the terminal of
# the manual's commands. The runner sets IMAGE, NAMESPACE, ROOT and AWS_ENDPOINT_URL, and make sets GATEWAY_API.

SELECTOR=kraft-operator.io/quorum
MANIFEST=orders.yaml # the file into which the manual's yaml blocks are merged
AWS_ACCESS_KEY_ID=localkube AWS_SECRET_ACCESS_KEY=only-for-tests AWS_REGION=us-east-1 # those of hack/localkube/s3
AWS_EC2_METADATA_DISABLED=true

fail() { echo "$*" >&2 && return 1; }

# refute COMMAND...: unlike the ! of bash, this ends a script with set -e.
refute() { if "$@"; then fail "succeeded, but should fail: $*"; fi; }

# eventually COMMAND...: retries for three minutes. set -e has no effect in the command, so its last status must be its result.
eventually() {
	local deadline=$((SECONDS + 180)) output
	until output=$("$@" 2>&1); do
		if [ $SECONDS -ge $deadline ]; then fail "gave up on $*: $output" || return; fi
		sleep 2
	done
}

# prints TEXT COMMAND...: succeeds if the command does, and prints exactly that text.
prints() {
	local output
	output=$("${@:2}") || return
	[ "$output" = "$1" ] || fail "${*:2} prints \"$output\", want \"$1\""
}

field() { kubectl get mq orders -o jsonpath="{$1}"; }
claim_of() { kubectl get pod "$1" -o jsonpath='{.spec.volumes[*].persistentVolumeClaim.claimName}'; }
await_reason() { kubectl wait mq orders --for=jsonpath='{.status.conditions[?(@.type=="Ready")].reason}'="$1" --timeout=5m; }
await_operator() { kubectl wait --namespace kraft-operator-system deployment --all --for=condition=Available --timeout=5m; }
histories() { quorum backup list "s3://backups/$NAMESPACE" | awk '$1 == "history" { print $2 }'; }

# volumes [QUORUM [PHASE]]: the PVs that belong or belonged to a PVC of the namespace.
volumes() {
	kubectl get pv -o json | jq -r --arg namespace "$NAMESPACE" --arg quorum "${1:-orders}" --arg phase "${2:-}" '.items[] |
		select(.spec.claimRef.namespace == $namespace and (.spec.claimRef.name | startswith($quorum + "-"))) |
		select(.status.phase | startswith($phase)) | .metadata.name'
}

# Setup

# set_up: gives the terminal its own kubectl context, and the files that `make push` would write.
set_up() {
	cp "$KUBECONFIG" kubeconfig
	KUBECONFIG=$PWD/kubeconfig
	create_namespace

	cp -r "$ROOT"/{config,charts} .
	mkdir -p dist/install
	echo "{resources: [../../config/default], images: [{name: controller, newName: '${IMAGE%:*}', newTag: '${IMAGE##*:}'}]}" >dist/install/kustomization.yaml
	echo "image: {repository: '${IMAGE%:*}', tag: '${IMAGE##*:}'}" >dist/install/values.yaml
}

create_namespace() {
	kubectl config set-context --current --namespace "$NAMESPACE"
	kubectl create -f - <<<"{apiVersion: v1, kind: Namespace, metadata: {name: $NAMESPACE, labels: {pod-security.kubernetes.io/enforce: restricted}}}"
}

clean_up() {
	touch stop-writer
	if [ -e background-pids ]; then xargs kill <background-pids || true; fi
	if [ -n "${HUNG_PID:-}" ]; then resume_follower || true; fi # its container may have been restarted
	kubectl delete namespace "$NAMESPACE" --ignore-not-found --wait=false
}

diagnose() {
	set +e
	kubectl quorum status orders
	kubectl get mq,mqr,pod,pvc,secret,controllerrevision
	kubectl events
	kubectl logs --namespace kraft-operator-system deployment/kraft-operator-controller-manager | grep -w "$NAMESPACE" | tail -n 40
}

# edit_manifest: merges the YAML on standard input into $MANIFEST.
edit_manifest() {
	kubectl patch --local -f "$MANIFEST" --type merge -p "$(cat)" -o yaml >edited.yaml
	mv edited.yaml "$MANIFEST"
}

# create_quorum [FIELDS]: creates the quorum orders with these fields of the spec, and the keys that want_keys expects.
create_quorum() {
	cat >orders.yaml <<YAML
apiVersion: kraft-operator.io/v1alpha1
kind: MetadataQuorum
metadata: {name: orders}
spec: {${1:-}}
YAML
	await_operator
	kubectl apply -f orders.yaml
	kubectl wait mq orders --for=condition=Ready --timeout=5m
	CLUSTER_ID=$(field .status.clusterID)

	mkdir -p flags
	printf on >flags/checkout
	printf blue >flags/theme
	kubectl quorum apply orders flags --prefix flags/
	: >acknowledged
}

# start_writer: writes new keys in the background until stop_writer, and notes those that the quorum has acknowledged.
start_writer() {
	save_login app writer
	(
		trap - EXIT
		for n in $(seq 3000); do
			[ ! -e stop-writer ] || break
			if quorum put "load/$n" "$n" --command-config writer.properties --timeout 2s; then printf 'load/%s\t%s\n' "$n" "$n" >>acknowledged; fi
			sleep 0.2
		done
		touch writer-stopped
	) >writer.log 2>&1 &
	eventually test -s acknowledged
}

stop_writer() {
	touch stop-writer
	eventually test -e writer-stopped
}

save_pods() { PODS=$(pods); }
pods() { kubectl get pod --selector $SELECTOR=orders -o jsonpath='{range .items[*]}{.metadata.uid} {.status.containerStatuses[*].state.running.startedAt}, {end}'; }

# save_login USER NAME: writes the user's current credentials to NAME.properties.
save_login() {
	local encoded
	encoded=$(kubectl get secret "orders-user-$1" -o jsonpath='{.data.client\.properties}') && base64 -d <<<"$encoded" >"$2.properties"
}

# begin_clone_manifest: writes the fields that the manual says to take from the original.
begin_clone_manifest() {
	MANIFEST=orders-before.yaml
	cat >$MANIFEST <<YAML
apiVersion: kraft-operator.io/v1alpha1
kind: MetadataQuorum
metadata: {name: orders-before}
spec: {voters: {replicas: 1}, restore: {from: {endpoint: "$AWS_ENDPOINT_URL"}}}
YAML
}

# note_port_forwards: makes clean_up end the port-forwards that later commands leave in the background.
note_port_forwards() {
	kubectl() {
		if [ "$1" = port-forward ]; then
			echo $BASHPID >>background-pids
			exec kubectl "$@" 2>>forward.log
		fi
		command kubectl "$@"
	}
}

# start_traefik PORT: installs the Gateway API from the directory $GATEWAY_API, and runs Traefik for this namespace's Gateways.
start_traefik() {
	kubectl apply --server-side -f "$GATEWAY_API/config/crd/standard"
	kubectl wait crd --all --for=condition=Established
	kubectl apply -f - <<<'{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: traefik}, spec: {controllerName: traefik.io/gateway-controller}}'
	traefik --global.checkNewVersion=false --global.sendAnonymousUsage=false --entryPoints.kafka.address="127.0.0.1:$1" \
		--providers.kubernetesGateway.namespaces="$NAMESPACE" >traefik.log 2>&1 &
	echo $! >>background-pids
}

# resolve_names_to_loopback: writes the hosts file for with_names, in place of a wildcard DNS record.
resolve_names_to_loopback() { field '.status.external.bootstrap} {.status.external.members.*' | sed 's/:[0-9]*//g; s/^/127.0.0.1 /' >hosts; }
with_names() { unshare --mount bash -ec 'mount --bind hosts /etc/hosts; "$@"' bash "$@"; }

# Faults

# make_mistake: changes, deletes and adds a key after $GOOD_TIME, and waits until the backup covers that time.
make_mistake() {
	sleep 6 # a restore may lack the last five seconds before its time
	GOOD_TIME=$(date -u +%FT%TZ)
	mkdir wrong
	printf off >wrong/checkout
	printf 1 >wrong/new
	kubectl quorum apply orders wrong --prefix flags/ --prune
	eventually quorum restore "s3://backups/$NAMESPACE" --dry-run --to-time "$GOOD_TIME"
}

retain_volumes() { volumes | xargs kubectl patch pv -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'; }

# as_restored: strips the objects on standard input of what a tool such as Velero does not restore.
as_restored() {
	jq '.items[]? // . | del(.status, .metadata.annotations["pv.kubernetes.io/bind-completed"]) | .metadata |= {name,labels,annotations}'
}

pause() {
	kubectl patch mq orders --type merge -p '{"spec":{"paused":true}}'
	kubectl wait mq orders --for=condition=Paused --timeout=1m
}

resume() { kubectl patch mq orders --type merge -p '{"spec":{"paused":null}}'; }

# lose_two_disks [--and-delete-the-third-pvc]: only orders-2 keeps its log. The pause keeps the operator from replacing the first disk.
lose_two_disks() {
	pause
	kubectl delete pvc "$(claim_of orders-0)" "$(claim_of orders-1)" ${1:+"$(claim_of orders-2)"} --wait=false
	kubectl delete pod orders-0 orders-1
	resume
	await_reason MajorityLost
}

# restore_snapshots POD...: replaces the members' PVCs as a restore from snapshots does, by new objects with the same metadata and data.
restore_snapshots() {
	local pod claims volume
	pause
	retain_volumes
	claims=$(for pod; do claim_of "$pod" && echo; done)
	xargs kubectl get pvc -o json <<<"$claims" | as_restored >claims.json
	kubectl delete pod "$@"
	xargs kubectl delete pvc <<<"$claims"

	for volume in $(jq -r .spec.volumeName claims.json); do
		kubectl patch pv "$volume" --type json -p '[{"op":"remove","path":"/spec/claimRef/uid"}]'
	done
	kubectl create -f claims.json
	resume
	await_reason IdentityConflict
}

# restore_into_another_namespace: deletes the namespace, and restores the quorum's objects and volumes into a new one.
restore_into_another_namespace() {
	local retained
	kubectl get pvc,secret,configmap,controllerrevision --selector $SELECTOR=orders -o json | as_restored >objects.json
	kubectl get mq orders -o json | as_restored >>objects.json
	retained=$(volumes)
	retain_volumes
	kubectl delete namespace "$NAMESPACE"

	NAMESPACE=$NAMESPACE-drill
	create_namespace
	xargs kubectl patch pv -p "spec: {claimRef: {namespace: $NAMESPACE, uid: null}}" <<<"$retained"
	kubectl create -f objects.json
	kubectl wait pvc --all --for=jsonpath='{.status.phase}'=Bound --timeout=2m
	xargs kubectl patch pv -p 'spec: {persistentVolumeReclaimPolicy: Delete}' <<<"$retained"
	await_reason IdentityConflict
}

# add_earlier_revision: adds a revision whose keys are not sorted, as those of a stored revision may be. Only --raw keeps their order.
add_earlier_revision() {
	kubectl get controllerrevision --selector $SELECTOR=orders -o json |
		jq -c '.items[0] | .metadata |= {name: "orders-0123456789", labels, ownerReferences} | .data |= (to_entries | reverse | from_entries)' |
		kubectl create --raw "/apis/apps/v1/namespaces/$NAMESPACE/controllerrevisions" -f - >/dev/null
}

# quorum_pid POD: the Pod's process /quorum. Its cgroup has the Pod's UID, and this machine sees the processes of all nodes.
quorum_pid() {
	local uid cgroup pid=
	uid=$(kubectl get pod "$1" -o jsonpath='{.metadata.uid}')
	for cgroup in $(grep -ls "pod$uid" /proc/[0-9]*/cgroup); do
		if grep -qsxz /quorum "${cgroup%/*}/cmdline"; then pid=$(cut -d / -f 3 <<<"$cgroup"); fi
	done
	echo "$pid"
}

# hang_follower: stops the process of the follower $HUNG, so that its ports accept connections but never respond.
hang_follower() {
	LEADER=$(field .status.leader.pod)
	HUNG=orders-1
	if [ "$LEADER" = $HUNG ]; then HUNG=orders-2; fi

	HUNG_PID=$(quorum_pid $HUNG)
	kill -STOP "$HUNG_PID"
	kubectl wait mq orders --for=condition=FaultTolerant=false --timeout=2m
}

resume_follower() {
	kill -CONT "$HUNG_PID"
	HUNG_PID=
}

# Checks

# want_keys [QUORUM]: it has exactly the flags of create_quorum, and every key that the writer got acknowledged. It accepts a write.
want_keys() {
	local quorum=${1:-orders}
	kubectl quorum put "$quorum" checked "$RANDOM"
	prints $'flags/checkout\ton\nflags/theme\tblue' kubectl quorum list "$quorum" flags/
	if [ -s acknowledged ]; then
		kubectl quorum list "$quorum" load/ | sort >stored
		prints '' comm -23 <(sort acknowledged) stored
	fi
}

want_printed() { grep -qF "$1" "$TMPDIR/printed" || fail "the manual's last commands did not print \"$1\""; }
want_not_printed() { refute grep -F "$1" "$TMPDIR/printed"; }
want_same_cluster() { prints "$CLUSTER_ID" field .status.clusterID; }
want_restored() { [ -n "$(field .status.restore)" ] && refute want_same_cluster; }
want_voters() { prints "$1/$1" field .status.summary.voters; }
want_same_pods() { prints "$PODS" pods; }
want_no_pods() { prints '' kubectl get pod --selector $SELECTOR=orders -o name; }
want_unused() { refute grep -qwF "$1" <<<"$(field '.status.members[*].claim')"; }
want_still_hung() { grep -q '^State:.*stopped' "/proc/$HUNG_PID/status"; }
want_login() { prints on quorum get flags/checkout --command-config "$1.properties"; }
want_no_login() { quorum get flags/checkout --command-config "$1.properties" --timeout 5s 2>&1 | grep -i 'authentication'; }
want_no_backup() { prints '' histories; }

# want_local_ports: each of the quorum's external addresses accepts a connection.
want_local_ports() {
	local address
	for address in $(field '.status.external.bootstrap} {.status.external.members.*'); do : <"/dev/tcp/${address/://}" || return; done
}

# want_kcat ADDRESS: kcat writes a record with the copied files, and reads it back, alone and in a group.
want_kcat() {
	local kcat=(timeout 60 kcat -F librdkafka.properties -X ssl.ca.location=ca.crt -b "$1") record=kcat=$RANDOM
	"${kcat[@]}" -t __cluster_metadata -P -K = <<<"$record"
	"${kcat[@]}" -t __cluster_metadata -C -e -f '%k=%s\n' >read
	"${kcat[@]}" -G "$record" -X auto.offset.reset=earliest -e -f '%k=%s\n' __cluster_metadata >>read
	prints 2 grep -cx "$record" read
}

count_released() { volumes orders Released | wc -l; }
want_released_volumes() { eventually prints "$1" count_released; }

# want_managed: a running operator follows changes of the spec, and then has nothing left to do.
want_managed() {
	await_operator
	pause
	resume
	await_reason UpToDate
}

# want_nothing_left [QUORUM]: no object of any kind has the quorum's label, and none of its volumes exists.
want_nothing_left() {
	local kinds
	kinds=$(kubectl api-resources --namespaced --verbs=list -o name | paste -sd ,)
	eventually prints '' volumes "${1:-orders}"
	eventually prints '' kubectl get "$kinds" --selector "$SELECTOR=${1:-orders}" -o name
}

want_no_operator() { eventually prints '' kubectl get deployment,pod --namespace kraft-operator-system -o name; }

installed_objects() { kubectl get crd,namespace,clusterrole,clusterrolebinding -o name | sed -n /kraft-operator/p; }
want_no_installation() { eventually prints '' installed_objects; }
