package clientconfig

import (
	"regexp"
	"slices"
)

var bootstrapService = regexp.MustCompile(`^([^.]+)-bootstrap((\.[^.]+\.svc(\..+)?)?:\d+)$`)

// WithPeersService adds the operator's Service NAME-peers for each address of a Service NAME-bootstrap. Members without a
// leader are not ready, so only the former still routes to them.
func WithPeersService(addresses []string) []string {
	all := slices.Clone(addresses)
	for _, address := range addresses {
		if peers := bootstrapService.ReplaceAllString(address, "${1}-peers${2}"); !slices.Contains(all, peers) {
			all = append(all, peers)
		}
	}
	return all
}
