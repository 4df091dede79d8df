# The functions of the procedure in teams_test.go, in addition to those of user.bash. An edit of $EXAMPLE and sync_all stand for a commit.

EXAMPLE=docs/examples/traefik
MANIFEST=$EXAMPLE/quorum/metadataquorum.yaml
NEXT_IMAGE=localhost/kraft-operator:next
COPIES='routes-ci edge flags-ci checkout' # the namespaces that get a Secret
CHANGE=0

clean_up() { xargs kubectl delete namespace --ignore-not-found --wait=false <<<"$NAMESPACE platform $COPIES"; }

diagnose() {
	set +e
	kubectl quorum status orders
	for namespace in platform $COPIES; do
		kubectl get --namespace "$namespace" pod,secret
		kubectl events --namespace "$namespace" | tail -n 10
		kubectl logs --namespace "$namespace" --selector orders-client --all-containers --prefix
	done
}

# clone_example: copies the example with this test's image, and loads the images that the cluster cannot pull.
clone_example() {
	mkdir -p docs/examples
	cp -r "$ROOT/$EXAMPLE" docs/examples
	sed -i "s|newName: registry.example.com/kraft-operator|newName: '${IMAGE%:*}', newTag: '${IMAGE##*:}'|" $EXAMPLE/{,flags/}kustomization.yaml
	kubectl config set-context --current --namespace platform

	go run -C "$ROOT" ./hack/image --name $NEXT_IMAGE --user 65532:65532 --out "$PWD/next.tar" "/quorum=$(command -v quorum)"
	"$ROOT/hack/localkube/image" "$ROOT/dist/tutorial/traefik.tar" next.tar
}

# Commits

# sync_all: does what a GitOps tool does. Ready includes that the members have the manifest's users.
sync_all() {
	local directory
	for directory in $EXAMPLE $EXAMPLE/flags $EXAMPLE/checkout; do kubectl apply --server-side -k "$directory"; done
	kubectl wait mq orders --for=condition=Ready --timeout=9m
	kubectl wait mq orders --for=condition=Secured --timeout=5m
}

commit_next_change() {
	CHANGE=$((CHANGE + 1))
	sed -i "s/Host(.*)/Host(\`change-$CHANGE.example.com\`)/" $EXAMPLE/writer/routes/routes.yaml
	printf %s $CHANGE >$EXAMPLE/flags/flags/banner
	sync_all
}

commit_rotation() {
	sed -i "/namespaces:/ s/}\$/, rotateBefore: '$(date -u +%FT%TZ)'}/" $MANIFEST
	sync_all
}

commit_revocation() {
	sed -i "/{name: $1,/ s/}\$/, distrustBefore: '$(date -u +%FT%TZ)'}/" $MANIFEST
	sync_all
}

commit_update() {
	echo "  image: $NEXT_IMAGE" >>$MANIFEST
	sync_all
}

# commit_backup: a real repository would hold the bucket's Secret encrypted.
commit_backup() {
	cat >>$MANIFEST <<YAML
  backup: {url: s3://backups/$NAMESPACE, secretName: s3, endpoint: "$AWS_ENDPOINT_URL"}
  restore: {}
YAML
	cat >>$EXAMPLE/quorum/kustomization.yaml <<YAML
secretGenerator:
- name: s3
  literals: [AWS_ACCESS_KEY_ID=$AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY=$AWS_SECRET_ACCESS_KEY]
  options: {disableNameSuffixHash: true}
YAML
	sync_all
	kubectl wait mq orders --for=condition=BackedUp --timeout=5m
}

lose_the_platform() {
	CLUSTER_ID=$(field .status.clusterID)
	kubectl delete namespace platform
}

# Checks

copy_in() { kubectl get secret --namespace "$1" -o jsonpath='{.items[0].data.client\.properties}' | base64 -d; }
save_copies() { for namespace in $COPIES; do copy_in "$namespace" >"$namespace.properties"; done; }
has_new_copy() { copy_in "$1" >copy && test -s copy && refute cmp copy "$1.properties"; }
want_new_copies() { for namespace; do eventually has_new_copy "$namespace"; done; }

prefix_of() { case $1 in routes-ci | edge) echo routes/ ;; *) echo flags/ ;; esac; }
want_saved_logins() { for namespace in $COPIES; do quorum list "$(prefix_of "$namespace")" --command-config "$namespace.properties"; done; }

# want_confined: the Secret in each namespace lists its own prefix, and neither the other one nor all keys. Only a writer's can write.
want_confined() {
	local namespace prefix
	for namespace in $COPIES; do
		copy_in "$namespace" >copy
		for prefix in routes/ flags/ ''; do
			if [ "$prefix" = "$(prefix_of "$namespace")" ]; then
				quorum list "$prefix" --command-config copy | grep "^$prefix"
			else
				refute quorum list "$prefix" --command-config copy 2>refusal
				grep -F "$(prefix_of "$namespace")" refusal
				refute quorum put "${prefix}foreign" 1 --command-config copy
			fi
		done
		[[ $namespace == *-ci ]] || refute quorum put "$(prefix_of "$namespace")own" 1 --command-config copy
	done
}

# request NAMESPACE PATH CURL_OPTION...: asks the application in the namespace.
request() { curl --silent --noproxy '*' "${@:3}" "http://$(kubectl get pod --namespace "$1" -o jsonpath='{.items[0].status.podIP}'):8000$2"; }

# has_routes: Traefik responds 404 for an unknown host, and 502 for a route whose server does not exist.
has_routes() { prints 502 request edge / --header "Host: change-$CHANGE.example.com" --output /dev/null --write-out '%{http_code}'; }
has_flags() { prints $CHANGE request checkout /flags/banner; }
want_routes() { eventually has_routes; }
want_next_change() { want_routes && eventually has_flags; }

applications() {
	kubectl get pod --all-namespaces --selector 'app in (traefik, checkout)' -o jsonpath='{range .items[*]}{.metadata.uid} {..restartCount}, {end}'
}
save_applications() { APPLICATIONS=$(applications); }
want_same_applications() { prints "$APPLICATIONS" applications; }

want_updated() { prints '' kubectl get pod --selector $SELECTOR=orders -o jsonpath="{.items[?(@.spec.containers[0].image!='$NEXT_IMAGE')].metadata.name}"; }
