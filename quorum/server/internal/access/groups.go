package access

import (
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/group"
)

// GroupPrefix returns the prefix of the groups that the user is confined to, or "" if it may use all groups.
func (p Principal) GroupPrefix() string { return p.groupPrefix }

// mayUseGroups reports whether all groups that a request names have the user's prefix.
func (p Principal) mayUseGroups(body any) bool {
	r, ok := body.(group.Request)
	return !ok || p.groupPrefix == "" || !slices.ContainsFunc(groupsOf(r), p.isForeignGroup)
}

// VisibleGroups removes the groups without the user's prefix from a response to ListGroups.
func (p Principal) VisibleGroups(r group.Response) group.Response {
	listed, ok := r.(group.Listed)
	if !ok {
		return r
	}
	listed.Groups = slices.DeleteFunc(listed.Groups, func(g group.Info) bool { return p.isForeignGroup(g.Group) })
	return listed
}

func (p Principal) isForeignGroup(id string) bool { return !strings.HasPrefix(id, p.groupPrefix) }

// groupsOf returns the group ids in a request.
func groupsOf(r group.Request) (ids []string) {
	switch r := r.(type) {
	case group.Join:
		return []string{r.Group}
	case group.Sync:
		return []string{r.Group}
	case group.Heartbeat:
		return []string{r.Group}
	case group.Leave:
		return []string{r.Group}
	case group.ConsumerHeartbeat:
		return []string{r.Group}
	case group.Commit:
		return []string{r.Group}
	case group.Describe:
		return r.Groups
	case group.Delete:
		return r.Groups
	case group.Fetch:
		for _, g := range r.Groups {
			ids = append(ids, g.Group)
		}
		return ids
	case group.List:
		return nil
	}
	return []string{""} // matches no prefix, so a request type that is missing above is denied
}
