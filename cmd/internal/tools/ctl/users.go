package ctl

import (
	"bufio"
	"net/http"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

var userCommands = []command{
	{usage: "add_user USER [PASSWORD] [--pre-hashed-password]", banner: `Adding user "{0}" ...`, run: addUser},
	{usage: "delete_user USER", banner: `Deleting user "{0}" ...`, noUser: succeed, run: remove("users {0}")},
	{usage: "change_password USER [PASSWORD]", banner: `Changing password for user "{0}" ...`, noUser: exitNoUser, run: changePassword},
	{
		usage:  "clear_password USER",
		banner: `Clearing password for user "{0}" ...`,
		noUser: exitUnavailable,
		run:    func(c *call) error { return c.setPassword("") },
	},
	{usage: "authenticate_user USER [PASSWORD]", banner: `Authenticating user "{0}" ...`, run: authenticate},
	{
		usage:  "set_user_tags USER [TAG...]",
		banner: `Setting tags for user "{0}" to [{rest}] ...`,
		noUser: exitNoUser,
		run:    setTags("users"),
	},
	{usage: "list_users", banner: "Listing users ...", run: list},
	{usage: "hash_password [PASSWORD]", announce: announceHash, needs: needsNothing, run: hashPassword},
}

var permissionCommands = []command{
	{
		usage: "set_permissions USER CONFIGURE WRITE READ", banner: `Setting permissions for user "{0}" in vhost "{vhost}" ...`,
		noUser: exitNoUser, noVhost: exitUnavailable, run: func(c *call) error { return c.permit(c.vhost()) },
	},
	{
		usage: "set_permissions_globally USER CONFIGURE WRITE READ", banner: `Setting permissions for user "{0}" in all virtual hosts ...`,
		noUser: exitNoUser, run: permitGlobally,
	},
	{
		usage: "clear_permissions USER", banner: `Clearing permissions for user "{0}" in vhost "{vhost}" ...`,
		run: remove("permissions {vhost} {0}"),
	},
	{usage: "list_permissions", banner: `Listing permissions for vhost "{vhost}" ...`, noVhost: exitData, run: list},
	{usage: "list_user_permissions USER", banner: `Listing permissions for user "{0}" ...`, noUser: exitUnavailable, run: list},
	{
		usage:   "set_topic_permissions USER EXCHANGE WRITE READ",
		banner:  `Setting topic permissions on "{1}" for user "{0}" in vhost "{vhost}" ...`,
		noUser:  exitNoUser,
		noVhost: exitUnavailable,
		run: func(c *call) error {
			return c.put(path("topic-permissions", c.vhost(), c.args[0]), object{
				"exchange": c.args[1],
				"write":    c.args[2],
				"read":     c.args[3],
			})
		},
	},
	{
		usage: "clear_topic_permissions USER [EXCHANGE]", announce: func(c *call) string {
			return "Clearing topic permissions " + when(len(c.args) > 1, `on "{1}" `) + `for user "{0}" in vhost "{vhost}" ...`
		},
		run: func(c *call) error {
			return orMissing(c.delete(path(append([]string{"topic-permissions", c.vhost()}, c.args...)...)), nil)
		},
	},
	{usage: "list_topic_permissions", banner: `Listing topic permissions for vhost "{vhost}" ...`, noVhost: exitData, run: list},
	{
		usage: "list_user_topic_permissions USER", banner: `Listing topic permissions for user "{0}" ...`, noUser: exitUnavailable,
		run: func(c *call) error {
			c.flags["table-headers"] = c.flag("table-headers", "false")
			return list(c)
		},
	},
}

// when returns the text if the condition holds, or else "".
func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// remove returns a command that deletes the object of a route, if it exists.
func remove(route string) func(*call) error {
	return func(c *call) error { return orMissing(c.delete(c.route(route)), nil) }
}

// route builds an API path from space-separated segments, and replaces placeholders such as {0}
// with the command's arguments.
func (c *call) route(segments string) string {
	return path(convert(strings.Fields(segments), c.expand)...)
}

// password returns the argument at a position, or else the first line of standard input.
func (c *call) password(at int) (string, error) {
	if at < len(c.args) {
		return c.args[at], nil
	}
	if !c.quiet() && !c.isJSON() {
		c.println("Password: ")
	}
	if lines := bufio.NewScanner(c.Stdin); lines.Scan() && strings.TrimSpace(lines.Text()) != "" {
		return strings.TrimSpace(lines.Text()), nil
	}
	return "", fail(exitSoftware, "Password is not provided via argument or stdin")
}

// credentials returns the body that sets a password. An empty hash admits no login by password.
func credentials(password string, hashed bool, tags any) object {
	if hashed || password == "" {
		return object{"password_hash": password, "tags": tags}
	}
	return object{"password": password, "tags": tags}
}

func addUser(c *call) error {
	password, err := c.password(1)
	if err != nil {
		return err
	}
	user := path("users", c.args[0])
	switch exists, err := c.exists(user); {
	case err != nil:
		return err
	case exists:
		return fail(exitSoftware, "User %q already exists", c.args[0])
	}
	if err := c.put(user, credentials(password, c.on("pre-hashed-password"), "")); err != nil {
		return err
	}
	const done = "Done. Don't forget to grant the user permissions to some virtual hosts! See 'rabbitmqctl help set_permissions' to learn more."
	c.report(when(!c.quiet(), done), object{"message": done, "node": c.node, "status": "ok"})
	return nil
}

func changePassword(c *call) error {
	password, err := c.password(1)
	if err != nil {
		return err
	}
	return c.setPassword(password)
}

func (c *call) setPassword(password string) error {
	var user object
	if err := c.get(path("users", c.args[0]), &user); err != nil {
		return err
	}
	return c.put(path("users", c.args[0]), credentials(password, false, user["tags"]))
}

func setTags(kind string) func(*call) error {
	return func(c *call) error { return c.put(path(kind, c.args[0]), object{"tags": c.args[1:]}) }
}

func authenticate(c *call) error {
	password, err := c.password(1)
	if err != nil {
		return err
	}
	switch valid, err := c.checkPassword(c.args[0], password); {
	case err != nil:
		return err
	case !valid:
		return fail(exitData, "failed to authenticate user %q: invalid credentials", c.args[0])
	}
	c.say("Success")
	return nil
}

// checkPassword logs in to the admin API, which checks the password before the tags.
func (c *call) checkPassword(user, password string) (valid bool, err error) {
	if strings.Contains(user, ":") {
		return false, fail(exitUsage, "HTTP cannot authenticate a user name with a colon: log in with an AMQP client instead")
	}
	err = c.send(http.MethodGet, path("whoami"), nil, func(r *http.Request) { r.SetBasicAuth(user, password) })
	switch {
	case err == nil || err.Error() == "Not management user":
		return true, nil
	case hasStatus(err, http.StatusUnauthorized):
		return false, nil
	}
	return false, err
}

func announceHash(c *call) string {
	if len(c.args) == 0 {
		return "Will hash provided password"
	}
	return "Will hash password {0}"
}

func hashPassword(c *call) error {
	password, err := c.password(0)
	if err == nil {
		c.say(auth.HashPassword(password))
	}
	return err
}

func (c *call) permit(vhost string) error {
	return c.put(path("permissions", vhost, c.args[0]), object{"configure": c.args[1], "write": c.args[2], "read": c.args[3]})
}

func permitGlobally(c *call) error {
	var vhosts []api.Name
	err := c.get(path("vhosts"), &vhosts)
	for i := 0; err == nil && i < len(vhosts); i++ {
		err = c.permit(vhosts[i].Name)
	}
	return err
}
