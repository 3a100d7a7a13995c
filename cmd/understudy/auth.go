package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/internal/textfile"
	"github.com/understudy-mq/understudy/session/auth"
)

// authInputBytesMax limits the size of a password, token or file of login rules that the command
// reads. The node has lower limits, which its errors state.
const authInputBytesMax = 512 << 10

func authCommand() *cobra.Command {
	return group("auth", "Configure OAuth 2 and LDAP, and explain logins", explainLogin(), setRules(), showRules(),
		deleteRules())
}

func readAuthInput(from io.Reader) ([]byte, error) {
	raw, err := io.ReadAll(io.LimitReader(from, authInputBytesMax+1))
	if err == nil && len(raw) > authInputBytesMax {
		err = fmt.Errorf("the input has more than %d bytes: check it", authInputBytesMax)
	}
	if err := textfile.Check(raw); err != nil {
		return nil, err
	}
	return raw, err
}

// secretOf returns the password or token in an input, which may also be a provider's token response
// or an Authorization header's value.
func secretOf(raw []byte, isToken bool) string {
	text := strings.TrimSpace(string(textfile.Decode(raw)))
	if !isToken {
		line, _, _ := strings.Cut(text, "\n")
		return strings.TrimSpace(line)
	}
	var response struct {
		Token string `json:"access_token"`
	}
	if json.Unmarshal([]byte(text), &response) == nil && response.Token != "" {
		return response.Token
	}
	return strings.Trim(strings.Join(strings.Fields(strings.TrimPrefix(text, "Bearer ")), ""), `"`)
}

func explainLogin() *cobra.Command {
	var cmd *cobra.Command
	noToken := func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 || (len(args) == 1 && auth.Loggable(args[0]) != args[0]) {
			return errors.New("give the token or password on standard input, where other users cannot see it")
		}
		return nil
	}
	cmd = verb("explain [USER]", "Show why a token or a user's password, read from standard input, is accepted or refused", noToken,
		func(c *client, args []string) error {
			x := api.Explain{Username: strings.Join(args, "")}
			raw, err := readAuthInput(cmd.InOrStdin())
			if err != nil {
				return err
			}
			if x.Password = secretOf(raw, x.Username == ""); x.Password == "" {
				return console.Usagef("standard input is empty: pipe in a token, or the password of USER")
			}
			response, err := c.Do(http.MethodPost, "/api/auth/explain", x)
			if err != nil {
				return err
			}
			var e api.Explanation
			if err := c.Decode(response, &e); err != nil {
				return err
			}
			if c.json {
				_, err = c.out.Write(response)
			} else {
				err = printExplanation(c.out, &e)
			}
			if err == nil && !e.Accepted {
				failed := e.Checks[len(e.Checks)-1]
				return fmt.Errorf("the login is refused: %s: %s", failed.Name, failed.Detail)
			}
			return err
		})
	cmd.Long = "Show each check of a login, the scopes that are used and ignored, and the resulting permissions. " +
		"It needs an administrator. The exit status is 1 if the login is refused."
	cmd.Example = "  understudy auth explain < token.jwt\n  understudy auth explain alice < password.txt"
	return cmd
}

func printExplanation(out io.Writer, e *api.Explanation) error {
	err := tableOf(out, []string{"CHECK", "RESULT", "DETAIL"}, e.Checks, func(x api.LoginCheck) []any {
		return []any{x.Name, map[bool]string{true: "ok", false: "FAILED"}[x.Passed], x.Detail}
	})
	if err != nil || !e.Accepted {
		return err
	}
	fmt.Fprintf(out, "\nAccepted by the backend %s as user %q, with the tags: %s\n", e.Backend, e.User, orDash(strings.Join(e.Tags, ", ")))
	if len(e.Scopes)+len(e.Ignored) > 0 {
		var rows [][]any
		for _, scope := range e.Scopes {
			rows = append(rows, []any{scope, "used"})
		}
		for _, x := range e.Ignored {
			rows = append(rows, []any{x.Scope, "ignored: " + x.Reason})
		}
		fmt.Fprintln(out)
		err = table(out, []string{"SCOPE", "RESULT"}, rows)
	}
	fmt.Fprintln(out)
	if len(e.Rights) == 0 {
		fmt.Fprintln(out, "The user has no permission in any vhost, and so cannot open an AMQP connection.")
		return err
	}
	err = errors.Join(err, tableOf(out, []string{"VHOST", "PERMISSION", "NAME", "TOPIC KEY"}, e.Rights, func(r api.Right) []any {
		key := "-"
		if r.RoutingKey != nil {
			key = *r.RoutingKey
		} else if r.Scope != "" && r.Permission != "configure" {
			key = "(none)"
		}
		return []any{r.Vhost, r.Permission, r.Name, key}
	}))
	if e.RightsOmitted {
		fmt.Fprintln(out, "Further permissions are omitted.")
	}
	return err
}

// rulesVerb returns a subcommand whose first argument is a login backend. run gets the API path of
// that backend's login rules.
func rulesVerb(use, short string, count int, run func(c *client, path string, args []string) error) *cobra.Command {
	check := func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 && args[0] != "oauth2" && args[0] != "ldap" {
			return fmt.Errorf("the backend is oauth2 or ldap, not %.32q", args[0])
		}
		return cobra.ExactArgs(count)(cmd, args)
	}
	return verb(use, short, check, func(c *client, args []string) error {
		return run(c, "/api/global-parameters/"+url.PathEscape(args[0]), args)
	})
}

func setRules() *cobra.Command {
	var cmd *cobra.Command
	cmd = rulesVerb("set oauth2|ldap FILE", "Set the OAuth 2 or LDAP login rules from a JSON file ('-' for standard input)",
		2, func(c *client, path string, args []string) error {
			from := cmd.InOrStdin()
			if strings.HasPrefix(strings.TrimSpace(args[1]), "{") {
				return console.Usagef("the rules may contain secrets: give a file, or - and standard input")
			} else if args[1] != "-" {
				f, err := os.Open(args[1])
				if err != nil {
					return err
				}
				defer f.Close() //nolint:errcheck // the file was only read
				from = f
			}
			raw, err := readAuthInput(from)
			if err == nil {
				raw, err = jsontext.Read(raw)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", args[1], err)
			}
			return c.Put(path, api.GlobalParameter{Name: args[0], Value: raw})
		})
	cmd.Long = "Set the global parameter with a backend's rules. They are replicated, also to a standby, and apply to open connections at once."
	cmd.Example = `  echo '{"resource_server_id":"rabbitmq","issuer":"https://id.example.com/realms/main"}' | understudy auth set oauth2 -`
	return cmd
}

func showRules() *cobra.Command {
	return rulesVerb("show oauth2|ldap", "Print the OAuth 2 or LDAP login rules, without their secrets",
		1, func(c *client, path string, args []string) error {
			var p api.GlobalParameter
			if err := c.Fetch(path, &p); errors.As(err, new(api.NotFound)) {
				return fmt.Errorf("%s is not configured: see understudy auth set --help", args[0])
			} else if err != nil {
				return err
			}
			var text bytes.Buffer
			_ = json.Indent(&text, p.Value, "", "  ") // the value is known to be valid JSON
			_, err := fmt.Fprintln(c.out, text.String())
			return err
		})
}

func deleteRules() *cobra.Command {
	return rulesVerb("delete oauth2|ldap", "Remove the OAuth 2 or LDAP login rules, and disconnect their users",
		1, func(c *client, path string, _ []string) error {
			return c.Delete(path)
		})
}
