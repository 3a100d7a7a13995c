package main

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// limitsCommand returns the commands for the limits of a kind of object, "user" or "vhost". names lists the limits.
func limitsCommand(kind, names string) *cobra.Command {
	owner, base := strings.ToUpper(kind), "/api/"+kind+"-limits"
	path := func(args []string) string {
		return base + "/" + url.PathEscape(args[0]) + "/" + url.PathEscape(args[1])
	}
	type limits struct {
		User, Vhost string
		Value       map[string]int
	}
	show := func(c *client, path string) error {
		return list(c, path, []string{owner, "LIMITS"}, func(l limits) []any { return []any{l.User + l.Vhost, limitsText(l.Value)} })
	}
	return group("limits", "Manage the limits "+names,
		verb("list", "List the "+kind+"s that have limits", cobra.NoArgs, func(c *client, _ []string) error { return show(c, base) }),
		verb("show "+owner, "Show a "+kind+"'s limits", cobra.ExactArgs(1), func(c *client, args []string) error {
			return show(c, base+"/"+url.PathEscape(args[0]))
		}),
		verb("set "+owner+" LIMIT NUMBER", "Set one of the limits "+names, cobra.ExactArgs(3), func(c *client, args []string) error {
			if args[1] == api.LimitBytes {
				bytes, ok := units.Size(args[2])
				if !ok || bytes < 0 {
					return console.Usagef("%q is not a size, such as 500MiB or 20GiB", args[2])
				}
				return c.Put(path(args), api.NewLimit{Value: &bytes})
			}
			n, err := strconv.ParseUint(args[2], 10, 31)
			if err != nil {
				return console.Usagef("%q is not a whole number from 0 to 2147483647", args[2])
			}
			return c.Put(path(args), api.Limit{Value: int(n)})
		}),
		verb("delete "+owner+" LIMIT", "Remove one of a "+kind+"'s limits", cobra.ExactArgs(2), func(c *client, args []string) error {
			return c.Delete(path(args))
		}))
}
