package tutorial

// teams runs the Traefik example with its three teams. After the deployment, only an edit of its files and a sync change the cluster,
// except for the disaster. The commands of the test are functions of teams.bash.
func teams(m manual) []procedure {
	const page, more = "examples/traefik/README.md", "Add two more teams"
	delivered := do("commit_next_change", "want_next_change", "want_same_applications", "want_confined")

	return []procedure{{name: "ThreeTeams", steps: []script{
		do(`. "$ROOT/hack/tutorial/teams.bash"`, "clone_example", "await_operator"),
		m.section(page, "Deploy it"),
		m.section(page, more, "go build").
			with("CGO_ENABLED=0", `pushd "$ROOT"; CGO_ENABLED=0`).
			with("go tool -modfile=hack/tools/registry.mod crane push", "hack/localkube/image").
			with("flags.tar registry.example.com/flags:1", "flags.tar; popd"),
		m.section(page, more, "kubectl apply"),
		m.section(page, more, "kubectl exec").with("kubectl exec", "refute kubectl exec"),
		do("want_printed routes/", "save_applications"), delivered,

		do("save_copies", "commit_rotation", "want_new_copies $COPIES", "want_saved_logins"), delivered,

		do("save_copies", "commit_revocation checkout", "want_new_copies checkout", "want_no_login checkout"), delivered,

		do("commit_update", "want_updated"), delivered,

		do("commit_backup", "save_copies", "lose_the_platform"),
		do("sync_all", "want_restored", "want_new_copies $COPIES"), delivered,
	}}}
}
