# The functions of the procedure in serve_test.go, in addition to those of user.bash.

APP_IMAGE=localhost/shop:1 # make procedures builds it from shop.py

diagnose() {
	set +e
	kubectl quorum status orders
	kubectl get pod,secret
	kubectl events | tail -n 20
	kubectl logs --selector app=shop --all-containers --prefix --tail 30
	kubectl logs --selector app=shop --container app --prefix --previous
}

load_program() { "$ROOT/hack/localkube/image" "$ROOT/dist/tutorial/shop.tar"; }
programs() { kubectl get pod --selector app=shop -o jsonpath='{.items[*].metadata.name}'; }
visits() { kubectl quorum get orders shop/visits; }

# Changes

rotate_password() {
	save_login shop before
	sleep 2 # the time has only seconds, and must be after the last rotation
	kubectl patch mq orders --type json \
		-p "[{op: add, path: /spec/security/users/1/rotateBefore, value: '$(date -u +%FT%TZ)'}]"
	kubectl wait mq orders --for=condition=Secured --timeout=5m
	eventually has_new_password
}

has_new_password() { save_login shop current && refute cmp before.properties current.properties; }

member_uids() { kubectl get pod --selector $SELECTOR=orders -o jsonpath='{range .items[*]}{.metadata.uid}{"\n"}{end}' | sort; }

update_members() {
	member_uids >old-members
	kubectl patch mq orders --type merge -p '{"spec":{"podTemplate":{"metadata":{"annotations":{"example.com/update":"1"}}}}}'
	kubectl wait mq orders --for=condition=Ready --timeout=9m
	prints '' comm -12 old-members <(member_uids)
}

# Checks

rounds_of() { kubectl quorum get orders "shop/pods/$1"; }
has_passed() { [ "$(rounds_of "$1")" -gt "$2" ]; }

# want_counting: each program goes on, and has not failed so far.
want_counting() {
	local pod rounds
	for pod in $(programs); do
		eventually rounds_of "$pod"
		rounds=$(rounds_of "$pod")
		eventually has_passed "$pod" $((rounds + 10))
	done
	want_no_failed_call
}

# want_confined: the Secret that the sidecars mount can neither read nor write another prefix.
want_confined() {
	refute in_sidecar list flags/ 2>refusal
	grep -F shop/ refusal
	refute in_sidecar put flags/foreign 1
}

in_sidecar() { kubectl exec deployment/shop -c serve -- /quorum "$@" --command-config /etc/orders/client.properties; }

# want_mounted_password: the kubelets have given each sidecar the current password.
want_mounted_password() {
	local pod
	for pod in $(programs); do cmp current.properties "/proc/$(quorum_pid "$pod")/root/etc/orders/client.properties" || return; done
}

# want_no_failed_call: a failed call would have ended the program. No sidecar has restarted either.
want_no_failed_call() { prints '0 0 0 0' kubectl get pod --selector app=shop -o jsonpath='{..restartCount}'; }

counted_by() { kubectl logs "$1" -c app | awk '$1 == "counted" { print $2 }' | grep .; }

want_exact_counter() {
	local pod sum=0
	for pod in $(programs); do
		eventually counted_by "$pod"
		sum=$((sum + $(counted_by "$pod")))
	done
	kubectl logs --selector app=shop --all-containers --prefix --tail 30
	prints $sum visits
	want_no_failed_call
}
