package migrate

import "strings"

// usage is a way of using a broker that another broker or version lacks.
type usage struct {
	// affected describes the objects that are used in this way, or returns "" if there are none.
	affected func(*broker) string
	effect   string
}

func (b *broker) findUsages(usages []usage) []Finding {
	list := []Finding{}
	for _, u := range usages {
		if objects := u.affected(b); objects != "" {
			list = append(list, finding(objects, u.effect))
		}
	}
	return list
}

func connected(protocol string) func(*broker) string {
	uses := func(c *connection) bool { return strings.Contains(c.Protocol, protocol) }
	return func(b *broker) string {
		return describe("client of "+protocol, b.connections, uses, (*connection).name)
	}
}

// describe returns the number of matching items with an example, or "" if there are none.
func describe[T any](what string, list []T, is func(*T) bool, name func(*T) string) string {
	if n, such := count(list, is, name); n > 0 {
		return some(n, what, such)
	}
	return ""
}
