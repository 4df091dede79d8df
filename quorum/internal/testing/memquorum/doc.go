// Package memquorum runs a quorum of real members on an in-memory network and disk, for tests of the packages that talk to
// members. It must be used in a testing/synctest bubble, where timeouts cost no real time:
//
//	synctest.Test(t, func(t *testing.T) {
//		q := memquorum.Start(t, memquorum.Options{Voters: 3})
//		c := &client.Client{Dial: q.Net.Dial}
//		described, err := c.DescribeQuorum(t.Context(), q.Addresses(config.Controller))
//		...
//	})
//
// Others may not rely on this package: it may change with any release.
package memquorum
