package ctl

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const noErlang = "there is no Erlang runtime: use the HTTP API, or a setting of `understudy serve`"

// erlangBinary matches list_to_binary("TEXT") and <<"TEXT">>, and captures the text.
const erlangBinary = `\s*(?:list_to_binary\(|<<)"((?:[^"\\]|\\.)*)"(?:\)|(?:/utf8)?>>)\s*`

// expressions are the Erlang calls that provisioning tools and probes pass to eval.
var expressions = []struct {
	pattern string
	needs   need
	result  func(c *call, arguments []string) (string, error)
}{
	{`rabbit_access_control:check_user_pass_login\(` + erlangBinary + `,` + erlangBinary + `\)`, needsReady, evalLogin},
	{`node\(\)`, needsProcess, func(c *call, _ []string) (string, error) { return c.node, nil }},
	{`rabbit:is_(?:running|booted)\(\)`, needsProcess, evalRunning},
	{`rabbit:is_serving\(\)`, needsProcess, evalReady},
	{`rabbit_nodes:reached_target_cluster_size\(\)`, needsProcess, evalTargetSize},
}

// eval answers the known expressions, and refuses all others.
func eval(c *call) error {
	for _, e := range expressions {
		match := regexp.MustCompile(`^\s*` + e.pattern + `\s*\.\s*$`).FindStringSubmatch(c.args[0])
		if match == nil {
			continue
		}
		if err := c.connect(e.needs); err != nil {
			return err
		}
		result, err := e.result(c, match[1:])
		if err == nil {
			c.sayValue(result)
		}
		return err
	}
	return fail(exitUsage, "Understudy does not support 'eval' of this expression: %s", noErlang)
}

func evalReady(c *call, _ []string) (string, error)   { return erlangBoolean(c.identify()) }
func evalRunning(c *call, _ []string) (string, error) { return erlangBoolean(c.running()) }

func evalTargetSize(c *call, _ []string) (string, error) {
	if err := c.identify(); err != nil {
		return erlangBoolean(err)
	}
	var cluster api.Cluster
	err := c.get(path("cluster"), &cluster)
	return strconv.FormatBool(cluster.ReachedTargetSize()), err
}

// erlangBoolean converts the result of a readiness check.
func erlangBoolean(err error) (string, error) {
	if errors.As(err, new(notReady)) {
		return "false", nil
	}
	return "true", err
}

// evalLogin checks a password for Puppet, which looks for the word "refused". Puppet escapes only
// quotes, so a backslash before any other character but a backslash is part of the text.
func evalLogin(c *call, arguments []string) (string, error) {
	unescape := strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace
	user := unescape(arguments[0])
	name := `<<"` + arguments[0] + `">>`
	valid, err := c.checkPassword(user, unescape(arguments[1]))
	if !valid {
		return "{refused," + name + `,"user '~ts' - invalid credentials",[` + name + "]}", err
	}
	var account object
	err = orMissing(c.get(path("users", user), &account), nil) // a user of LDAP has no account
	tags, _ := account["tags"].([]any)
	return "{ok,{user," + name + ",[" + join(tags, ",", cellText) + "],[]}}", err
}
