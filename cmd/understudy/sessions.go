package main

import (
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

var sessionTitles = []string{"VHOST", "USER", "ID", "STATE", "NODE", "EPOCH", "IN-FLIGHT", "EXPIRES", "CONNECTION", "CLIENT"}

func sessionRow(s api.Session, clientOf func(string) string) []any {
	expires := "-"
	if s.ExpiresAt != nil {
		expires = time.UnixMilli(*s.ExpiresAt).Format(time.RFC3339)
	}
	return []any{s.Vhost, s.User, s.ID, s.State, s.Node, s.Epoch, s.InFlight, expires, s.Connection, clientOf(s.Connection)}
}

func sessionsCommand() *cobra.Command {
	return group("sessions", "Manage named sessions, which outlive their connections",
		clientListVerb("List named sessions", "/api/sessions", sessionTitles, sessionRow),
		showSession(), sessionDeliveries(), alias("delete", closeSession()))
}

func showSession() *cobra.Command {
	return sessionVerb("show ID", "Show the state of a named session", func(c *client, path string) error {
		var s api.Session
		if printed, err := c.get(path, &s); err != nil || printed {
			return err
		}
		err := table(c.out, sessionTitles, [][]any{sessionRow(s, c.clientNames(clientLookups))})
		printWaiting(c.out, "the session", s.Waiting)
		return err
	})
}

func sessionDeliveries() *cobra.Command {
	return sessionVerb("deliveries ID", "List a session's unacknowledged deliveries, oldest first", func(c *client, path string) error {
		path, query, _ := strings.Cut(path, "?")
		return listDeliveries(c, path+"/deliveries?"+query)
	})
}

func closeSession() *cobra.Command {
	return sessionVerb("close ID", "End a session: close its connection, requeue its deliveries and delete its exclusive queues",
		(*client).Delete)
}

// sessionVerb returns a subcommand for one session, identified by vhost, ID and optionally user.
func sessionVerb(use, short string, run func(c *client, path string) error) *cobra.Command {
	var vhost, of, owner string
	var cmd *cobra.Command
	cmd = verb(use, short, cobra.ExactArgs(1), func(c *client, args []string) error {
		if err := named(args[0]); err != nil {
			return err
		}
		path := "/api/sessions/" + url.PathEscape(vhost) + "/" + url.PathEscape(args[0])
		query := url.Values{}
		if of != "" {
			query.Set("user", of)
		}
		if cmd.Flags().Changed("owner") {
			query.Set("owner", owner)
		}
		if len(query) > 0 {
			path += "?" + query.Encode()
		}
		return run(c, path)
	})
	cmd.Flags().StringVar(&vhost, "vhost", "/", "name of the vhost")
	cmd.Flags().StringVar(&of, "of", "", "user of the session, if several users have a session with this ID")
	cmd.Flags().StringVar(&owner, "owner", "", "if users share a name: the field owner of 'sessions list --json'; empty for a local user")
	return cmd
}
