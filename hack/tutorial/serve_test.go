package tutorial

// keysOverHTTP runs two Pods of shop.py with the page's manifest, through a rolling update and two rotations. The second rotation ends the
// password with which the sidecars have started. The commands of the test are functions of serve.bash.
func keysOverHTTP(m manual) []procedure {
	const (
		// The page shows one entry of the list.
		onlyShop   = "    - {name: shop,"
		withOthers = "    - {name: ops, role: Admin}\n" + onlyShop
	)
	counting := do("want_counting")

	return []procedure{{name: "KeysOverHTTP", steps: []script{
		do(`. "$ROOT/hack/tutorial/serve.bash"`, "load_program", "create_quorum"),
		m.section("keys-over-http.md", "Add the sidecar to a Pod").with(onlyShop, withOthers),
		counting, do("want_confined", "save_login shop first"),

		do("rotate_password"), do("update_members"), do("eventually want_mounted_password"), counting,
		do("rotate_password", "eventually want_no_login first", "eventually want_mounted_password"), counting,

		do("kubectl quorum put orders shop/stop now", "want_exact_counter"),
	}}}
}
