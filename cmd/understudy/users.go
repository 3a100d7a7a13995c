package main

import (
	"bufio"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/internal/textfile"
)

func usersCommand() *cobra.Command {
	return group("users", "Manage users", listUsers(), showVerb("Show a user's tags and limits", userPath),
		verb("add NAME PASSWORD [TAG...]",
			"Add a user; if PASSWORD is '-', read it from standard input", cobra.MinimumNArgs(2), addUser),
		verb("delete NAME", "Delete a user and close its connections", cobra.ExactArgs(1), deleteUser),
		passwordCommand(),
		verb("tags NAME [TAG...]",
			"Set a user's tags: administrator, monitoring, policymaker, management, impersonator", cobra.MinimumNArgs(1), setTags),
		limitsCommand("user", "max-connections and max-channels"))
}

func listUsers() *cobra.Command {
	var vhost string
	cmd := verb("list", "List users", cobra.NoArgs, func(c *client, _ []string) error {
		titles := []string{"NAME", "TAGS", "LIMITS"}
		row := func(u api.User) []any { return []any{u.Name, strings.Join(u.Tags, ","), limitsText(u.Limits)} }
		if vhost == "" {
			return list(c, "/api/users", titles, row)
		}
		var permissions []api.Permission
		if err := c.Fetch(adminclient.VhostPath(vhost)+"/permissions", &permissions); err != nil {
			return err
		}
		permitted := map[string]bool{}
		for _, p := range permissions {
			permitted[p.User] = true
		}
		return listWhere(c, "/api/users", titles, row, func(u api.User) bool { return permitted[u.Name] })
	})
	cmd.Flags().StringVar(&vhost, "vhost", "", "list only users with permissions in this vhost")
	return cmd
}

func permissionsCommand() *cobra.Command {
	return group("permissions", "Manage permissions",
		grantListVerb("List permissions", "permissions", []string{"VHOST", "USER", "CONFIGURE", "WRITE", "READ"},
			func(p api.Permission) []any { return []any{p.Vhost, p.User, p.Configure, p.Write, p.Read} }),
		vhostVerb("show USER", "Show a user's permissions in a vhost", cobra.ExactArgs(1),
			func(c *client, vhost string, args []string) error {
				return c.show(permissionPath("permissions", vhost, args[0]))
			}),
		vhostVerb("set USER CONFIGURE WRITE READ", "Set a user's permissions in a vhost, as regular expressions", cobra.ExactArgs(4),
			func(c *client, vhost string, args []string) error {
				p := api.Permission{User: args[0], Vhost: vhost, Configure: args[1], Write: args[2], Read: args[3]}
				return c.Put(permissionPath("permissions", vhost, args[0]), p)
			}),
		vhostVerb("delete USER", "Revoke a user's permissions in a vhost", cobra.ExactArgs(1),
			func(c *client, vhost string, args []string) error {
				return c.Delete(permissionPath("permissions", vhost, args[0]))
			}),
		topicsCommand())
}

func topicsCommand() *cobra.Command {
	return group("topic", "Manage topic permissions, which restrict routing keys",
		grantListVerb("List topic permissions", "topic-permissions", []string{"VHOST", "USER", "EXCHANGE", "WRITE", "READ"},
			func(p api.TopicPermission) []any { return []any{p.Vhost, p.User, p.Exchange, p.Write, p.Read} }),
		vhostVerb("show USER", "Show a user's topic permissions in a vhost", cobra.ExactArgs(1),
			func(c *client, vhost string, args []string) error {
				return c.show(permissionPath("topic-permissions", vhost, args[0]))
			}),
		vhostVerb("set USER EXCHANGE WRITE READ", "Set the routing keys that a user may use, as regular expressions", cobra.ExactArgs(4),
			func(c *client, vhost string, args []string) error {
				p := api.TopicPermission{User: args[0], Vhost: vhost, Exchange: args[1], Write: args[2], Read: args[3]}
				return c.Put(permissionPath("topic-permissions", vhost, args[0]), p)
			}),
		vhostVerb("delete USER [EXCHANGE]",
			"Remove a user's topic permissions, for one exchange or for all", cobra.RangeArgs(1, 2),
			func(c *client, vhost string, args []string) error {
				path := permissionPath("topic-permissions", vhost, args[0])
				if len(args) > 1 {
					path += "/" + url.PathEscape(args[1])
				}
				return c.Delete(path)
			}))
}

func permissionPath(kind, vhost, user string) string {
	return "/api/" + kind + "/" + url.PathEscape(vhost) + "/" + url.PathEscape(user)
}

func userPath(name string) string { return "/api/users/" + url.PathEscape(name) }

func limitsText(limits map[string]int) string {
	var all []string
	for _, name := range slices.Insert(slices.Clone(api.VhostLimitNames), 1, api.LimitChannels) {
		if n, ok := limits[name]; ok {
			all = append(all, fmt.Sprintf("%s=%d", name, n))
		}
	}
	return strings.Join(all, " ")
}

// passwordOf returns the argument, or for - the first line of standard input without the spaces
// around it. Other users of the host can see arguments, but not the input.
func passwordOf(argument string) (*string, error) {
	if argument != "-" {
		return &argument, nil
	}
	raw, _ := bufio.NewReader(os.Stdin).ReadSlice('\n') // bounded by the reader's buffer
	line, _, _ := strings.Cut(string(textfile.Decode(raw)), "\n")
	switch line = strings.TrimSpace(line); {
	case len(line) > passwordBytesMax:
		return nil, fmt.Errorf("the password on standard input has more than %d bytes: check the input", passwordBytesMax)
	case line == "":
		return nil, errors.New("no password on standard input: write it in the first line")
	case !utf8.ValidString(line):
		return nil, errors.New("the password on standard input is not UTF-8: save it with that encoding")
	case strings.HasPrefix(line, "# "):
		return nil, errors.New("the first line of standard input is a comment: it must hold only the password")
	}
	warn(os.Stderr, config.SecretWarnings(line))
	return &line, nil
}

// passwordBytesMax limits a password on standard input.
const passwordBytesMax = 1024

func addUser(c *client, args []string) error {
	if _, err := c.Get(userPath(args[0])); err == nil {
		return fmt.Errorf("user %q already exists", args[0])
	}
	password, err := passwordOf(args[1])
	if err != nil {
		return err
	}
	return c.Put(userPath(args[0]), api.NewUser{Password: password, Tags: new(api.Tags(args[2:]))})
}

func deleteUser(c *client, args []string) error { return c.Delete(userPath(args[0])) }

// setPassword changes a user's password, and keeps the user's tags.
func passwordCommand() *cobra.Command {
	var overlap time.Duration
	cmd := verb("password NAME PASSWORD", "Change a user's password; if PASSWORD is '-', read it from standard input", cobra.ExactArgs(2),
		func(c *client, args []string) error { return setPassword(c, args, overlap) })
	cmd.Flags().DurationVar(&overlap, "overlap", 0, "time for which the former password still works, up to 30d; for a user without tags")
	return cmd
}

func setPassword(c *client, args []string, overlap time.Duration) error {
	var u api.User
	if err := c.Fetch(userPath(args[0]), &u); err != nil {
		return err
	}
	password, err := passwordOf(args[1])
	if err != nil {
		return err
	}
	return c.Put(userPath(args[0]), api.NewUser{Password: password, Tags: &u.Tags, OverlapSeconds: overlap.Seconds()})
}

// setTags replaces a user's tags, and keeps the user's password.
func setTags(c *client, args []string) error {
	if _, err := c.Get(userPath(args[0])); err != nil {
		return err
	}
	return c.Put(userPath(args[0]), api.NewUser{Tags: new(api.Tags(args[1:]))})
}
