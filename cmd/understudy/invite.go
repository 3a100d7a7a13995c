package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func inviteCommand() *cobra.Command {
	var valid time.Duration
	cmd := verb("invite", "Print an invitation with which a new cluster becomes this one's standby", cobra.NoArgs,
		func(c *client, _ []string) error {
			n := api.NewInvitation{ValidSeconds: valid.Seconds()}
			if valid == 0 || n.Check() != nil {
				return console.Usagef("--valid is out of range: expected 1s to 168h")
			}
			return c.invite(n)
		})
	cmd.Long = `Print an invitation with which a new cluster becomes this one's standby. Save it in a file, and start
each node of the second site with its usual settings, an empty data directory and --pair-file FILE.

The nodes of both sites make their own keys and pin each other's; nothing is restarted here. The
invitation admits one cluster. Until then it is a secret: its holder can read all data.
To replace a paired site, first remove it with understudy standby unpair.`
	cmd.Example = "  understudy standby invite > invitation"
	cmd.Flags().DurationVar(&valid, "valid", time.Hour, "time within which the second site's nodes must start, such as 30m or 24h")
	return cmd
}

func (c *client) invite(n api.NewInvitation) error {
	b, err := c.Do(http.MethodPost, "/api/link/invitations", n)
	if err != nil {
		return err
	}
	if c.json {
		_, err = c.out.Write(b)
		return err
	}
	var v api.Invitation
	if json.Unmarshal(b, &v) != nil || v.Invitation == "" {
		return fmt.Errorf("%s did not answer with an invitation: check --admin-url", c.URL)
	}
	if _, err := fmt.Fprintln(c.out, v.Invitation); err != nil {
		return err
	}
	fmt.Fprintf(c.Progress, "The invitation is a secret, and valid until %s.\nStart each node of the second site with --pair-file. It must be able to reach %s.\n",
		time.UnixMilli(v.Expires).UTC().Format(time.RFC3339), console.Cell(strings.Join(v.Addresses, ", ")))
	warn(c.Progress, v.Warnings)
	return nil
}
