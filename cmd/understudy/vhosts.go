package main

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// vhostsCommand returns the subcommands for vhosts.
func vhostsCommand() *cobra.Command {
	return group("vhosts", "Manage virtual hosts", listVhosts(), addVhost(), moveVhost(),
		verb("delete NAME", "Delete a virtual host and everything in it, and close its connections", cobra.ExactArgs(1),
			func(c *client, args []string) error { return remove(c, vhostPath(args[0])) }))
}

func vhostPath(name string) string { return "/api/vhosts/" + url.PathEscape(name) }

func listVhosts() *cobra.Command {
	return verb("list", "List virtual hosts", cobra.NoArgs, func(c *client, _ []string) error {
		var all []api.Vhost
		if printed, err := c.get("/api/vhosts", &all); err != nil || printed {
			return err
		}
		err := tableOf(c.out, []string{"NAME", "GROUP", "MESSAGES", "STATE", "DESCRIPTION", "TAGS", "CLASS"}, all, func(v api.Vhost) []any {
			state := ""
			for _, s := range v.ClusterState { // the responding node's
				state = s
			}
			var where any = v.Group
			if v.Fragments > 0 {
				where = strings.ReplaceAll(strings.Trim(fmt.Sprint(v.Groups), "[]"), " ", ",")
			}
			return []any{v.Name, where, v.Messages, state, v.Description, strings.Join(v.Tags, ","), v.Class}
		})
		for _, v := range all {
			printWaiting(c.out, "vhost '"+v.Name+"'", v.Waiting)
			if v.Move.Running() {
				fmt.Fprintf(c.out, "vhost %q is moving to %s: %s\n", v.Name, joined(v.Move.To), cmp.Or(v.Move.Reason, v.Move.Step))
			}
		}
		return err
	})
}

func addVhost() *cobra.Command {
	var (
		v                 api.NewVhost
		description, kind string
		tags              []string
		fragments         int
	)
	cmd := verb("add NAME", "Add a virtual host, and grant the calling user all permissions in it", cobra.ExactArgs(1),
		func(c *client, args []string) error {
			if _, err := c.do(http.MethodGet, vhostPath(args[0]), nil); err == nil {
				return fmt.Errorf("vhost %q already exists", args[0])
			}
			all := api.Tags(tags)
			v.Description = &description
			v.Tags = &all
			v.DefaultQueueType = &kind
			if fragments != 1 { // an older server is sent nothing that it does not know
				v.Fragments = &fragments
			}
			return put(c, vhostPath(args[0]), v)
		})
	cmd.Flags().StringVar(&description, "description", "", "description of the vhost")
	cmd.Flags().StringSliceVar(&tags, "tags", nil, "tags, separated by commas")
	cmd.Flags().StringVar(&kind, "default-queue-type", "", "type of queues that are declared without one: classic, quorum or stream")
	cmd.Flags().IntVar(&fragments, "fragments", 1, "spread the vhost's messages over this many Raft groups, at most 64")
	return cmd
}
