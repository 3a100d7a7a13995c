package main

import (
	"encoding/json"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// policiesCommand returns the subcommands for policies and operator policies.
func policiesCommand() *cobra.Command {
	return group("policies", "Manage policies and operator policies", listPolicies(), showPolicy(), setPolicy(), deletePolicy())
}

// policyFlags declares --operator and --vhost. It returns a function from a policy's name to its
// API path.
func policyFlags(cmd *cobra.Command, vhost string) func(name string) string {
	operator := cmd.Flags().Bool("operator", false, "use operator policies instead of policies")
	usage := "vhost"
	if vhost == "" {
		usage = "list only this vhost"
	}
	where := cmd.Flags().String("vhost", vhost, usage)
	return func(name string) string {
		path := "/api/policies"
		if *operator {
			path = "/api/operator-policies"
		}
		for _, segment := range []string{*where, name} {
			if segment != "" {
				path += "/" + url.PathEscape(segment)
			}
		}
		return path
	}
}

func listPolicies() *cobra.Command {
	var path func(string) string
	cmd := verb("list", "List policies", cobra.NoArgs, func(c *client, _ []string) error {
		return list(c, path(""), []string{"VHOST", "NAME", "PATTERN", "APPLY-TO", "PRIORITY", "DEFINITION"},
			func(p api.Policy) []any {
				definition, _ := json.Marshal(p.Definition) // cannot fail for a value decoded from JSON
				return []any{p.Vhost, p.Name, p.Pattern, p.ApplyTo, p.Priority, string(definition)}
			})
	})
	path = policyFlags(cmd, "")
	return cmd
}

func showPolicy() *cobra.Command {
	var path func(string) string
	cmd := verb("show NAME", "Show a policy", cobra.ExactArgs(1), func(c *client, args []string) error {
		if err := named(args[0]); err != nil {
			return err
		}
		return c.show(path(args[0]))
	})
	path = policyFlags(cmd, "/")
	return cmd
}

func setPolicy() *cobra.Command {
	var (
		path  func(string) string
		apply string
		rank  int64
	)
	cmd := verb("set NAME PATTERN DEFINITION", "Create or replace a policy", cobra.ExactArgs(3), func(c *client, args []string) error {
		p := api.NewPolicy{Pattern: &args[1], ApplyTo: apply, Priority: rank}
		if err := named(args[0]); err != nil {
			return err
		}
		if err := parseObject("DEFINITION", args[2], `'{"max-length":1000}'`, &p.Definition); err != nil {
			return err
		}
		err := c.Put(path(args[0]), p)
		if _, setsMode := p.Definition["link-confirm"]; err == nil && setsMode {
			fmt.Fprintln(c.Progress, "This policy applies only to the vhost of --vhost. For all vhosts, use: understudy standby mode")
		}
		return err
	})
	cmd.Long = `Create or replace a policy. PATTERN is a regular expression for the names of queues and exchanges.
DEFINITION is a JSON object such as {"max-length":1000,"overflow":"reject-publish"}. For each name,
the matching policy with the highest priority applies, together with one operator policy. Where both
set a limit, the lower one wins.

With --apply-to connections, PATTERN matches connection names and DEFINITION gives those clients
named sessions: {"session":"connection-name","session-expiry":120}. The other keys are session-user
(a pattern), session-inflight, session-dedup and session-dedup-headers.

With --apply-to vhost, PATTERN must match the name of --vhost, and DEFINITION overrides that one vhost's
replication mode (understudy standby mode): {"link-confirm":"sync","link-on-loss":"degrade(30s)"}.`
	cmd.Flags().StringVar(&apply, "apply-to", "all", "what the policy applies to: all, queues, classic_queues, quorum_queues, exchanges, connections or vhost")
	cmd.Flags().Int64Var(&rank, "priority", 0, "if several policies match, the one with the highest priority applies")
	path = policyFlags(cmd, "/")
	return cmd
}

func deletePolicy() *cobra.Command {
	var path func(string) string
	cmd := verb("delete NAME", "Delete a policy", cobra.ExactArgs(1), func(c *client, args []string) error {
		if err := named(args[0]); err != nil {
			return err
		}
		return c.Delete(path(args[0]))
	})
	path = policyFlags(cmd, "/")
	return cmd
}

// named rejects an empty name, which the API's paths cannot express.
func named(name string) error {
	if name == "" {
		return console.Usagef("NAME is empty")
	}
	return nil
}
