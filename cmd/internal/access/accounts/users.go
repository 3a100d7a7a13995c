package accounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session/auth"
)

// Limits of a user's name, password and tags.
const (
	nameBytesMax     = 255
	passwordBytesMax = 1024
	tagsMax          = 32
)

// CheckName refuses a name that is empty, too long, not UTF-8, or has control characters.
func CheckName(what, name string) error {
	switch {
	case name == "":
		return fmt.Errorf("%s is empty", what)
	case len(name) > nameBytesMax:
		return fmt.Errorf("%s of %d bytes, at most %d are allowed", what, len(name), nameBytesMax)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf("%s %q: control characters and invalid UTF-8 are not allowed", what, name)
	}
	return nil
}

// CheckTopicExchange checks the exchange of a topic permission. RabbitMQ's web UI offers the
// default exchange there, so exports have it, although such a permission has no effect.
func CheckTopicExchange(name string) error {
	if name == "" {
		return nil
	}
	return CheckName("exchange name", name)
}

// MayEnter reports whether a user has permissions in a vhost.
func (s *Service) MayEnter(user, vhost string) bool { return s.registry.MayEnter(user, vhost) }

// Users lists the users with their password hashes, which only administrators may see.
func (s *Service) Users() []api.User {
	rows := []api.User{}
	s.o.View(func(m *core.View) {
		for _, u := range m.Users() {
			rows = append(rows, userRow(u))
		}
	})
	return slices.DeleteFunc(rows, func(u api.User) bool { return IsStandIn(u.Name) })
}

// User returns one row of Users, and whether it exists.
func (s *Service) User(name string) (row api.User, exists bool) {
	s.o.View(func(m *core.View) {
		if u, ok := m.User(name); ok && !IsStandIn(name) {
			row, exists = userRow(u), true
		}
	})
	return row, exists
}

func userRow(u core.UserInfo) api.User {
	row := api.User{Name: u.Name, PasswordHash: u.Hash, HashingAlgorithm: u.Algorithm, Tags: u.Tags, Limits: map[string]int{}}
	for name, value := range map[string]int{api.LimitConnections: u.MaxConnections, api.LimitChannels: u.MaxChannels} {
		if value >= 0 {
			row.Limits[name] = value
		}
	}
	return row
}

// Permissions lists the permissions of a user in a vhost. "" matches any.
func (s *Service) Permissions(user, vhost string) []api.Permission {
	rows := []api.Permission{}
	s.o.View(func(m *core.View) {
		for _, p := range m.PermissionsOf(user, vhost) {
			rows = append(rows, api.Permission(p))
		}
	})
	return slices.DeleteFunc(rows, func(p api.Permission) bool { return IsStandIn(p.User) })
}

// TopicPermissions is Permissions for topic permissions.
func (s *Service) TopicPermissions(user, vhost string) []api.TopicPermission {
	rows := []api.TopicPermission{}
	s.o.View(func(m *core.View) {
		for _, p := range m.TopicPermissionsOf(user, vhost) {
			rows = append(rows, api.TopicPermission(p))
		}
	})
	return slices.DeleteFunc(rows, func(p api.TopicPermission) bool { return IsStandIn(p.User) })
}

// PutUser makes a user or changes one.
func (s *Service) PutUser(ctx context.Context, by, name string, u api.NewUser) error {
	u.Name = name
	return s.PutUsers(ctx, by, []api.NewUser{u})
}

// PutUsers makes or changes users, in batches. Each has its name.
func (s *Service) PutUsers(ctx context.Context, by string, users []api.NewUser) error {
	for batch := range slices.Chunk(users, batchMax) {
		if err := s.putBatch(ctx, by, batch); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) putBatch(ctx context.Context, by string, users []api.NewUser) (err error) {
	commands := make([]entry.UserPut, len(users))
	for i, u := range users {
		if commands[i], err = userPut(u.Name, u, cmp.Or(s.o.Hashing, auth.AlgorithmSlow)); err != nil {
			return err
		}
	}
	s.changing.Lock() // two administrators could otherwise demote each other at once
	defer s.changing.Unlock()
	if err := s.CheckLockout(ctx, users...); err != nil {
		return err
	}
	proposals, existed := make([]proposal, len(users)), make([]bool, len(users))
	for i, u := range users {
		_, exists := s.registry.User(u.Name)
		existed[i] = exists || slices.ContainsFunc(users[:i], func(earlier api.NewUser) bool { return earlier.Name == u.Name })
		if proposals[i], err = s.userProposal(ctx, by, u, &commands[i], existed[i]); err != nil {
			return err
		}
	}
	if err := s.changeAll(ctx, proposals); err != nil {
		return err
	}
	for i, u := range users {
		s.o.Events.UserPut(by, &commands[i], !existed[i])
		if err := s.forgetFormer(ctx, u.Name); err != nil {
			return err
		}
		if err := s.deleteStandIn(ctx, u.Name); err != nil { // the bridges return to the user, and take their sessions along
			return err
		}
	}
	return nil
}

// userProposal begins a user's overlap if it has one, and returns the proposal of its command.
func (s *Service) userProposal(ctx context.Context, by string, u api.NewUser, cmd *entry.UserPut, exists bool) (proposal, error) {
	if cmd.KeepHash && !exists {
		return proposal{}, errors.New("a new user needs a password or a password_hash")
	}
	text := "tags: " + cmd.Tags
	if u.OverlapSeconds != 0 {
		if err := s.beginOverlap(ctx, u, cmd); err != nil {
			return proposal{}, err
		}
		text = fmt.Sprintf("the former password works for %v seconds", u.OverlapSeconds)
	}
	return proposal{audit.Event{Event: "user_put", User: u.Name, By: by, Text: text}, func(request uint64) entry.Command {
		cmd.Request = request
		return cmd
	}}, nil
}

// CheckLockout returns an api.Conflict if the changes would take the last administrator's tag or password. A deletion is a
// change with only a name. Callers that are no local users, such as rabbitmqctl, keep their access, and are never refused.
func (s *Service) CheckLockout(ctx context.Context, changes ...api.NewUser) error {
	s.Refresh()
	caller, local := strings.CutPrefix(audit.PrincipalOf(ctx), auth.Principal("", ""))
	administers := func(change api.NewUser) bool {
		u, _ := s.registry.User(change.Name)
		return slices.Contains(u.Tags, api.TagAdministrator)
	}
	if !local || !slices.ContainsFunc(changes, administers) {
		return nil
	}
	mayLogIn, administrators := map[string]bool{}, []string{}
	for u := range s.registry.Users() {
		mayLogIn[u.Name] = u.PasswordHash != "" || u.Name == caller // a directory may check the caller's password
		if slices.Contains(u.Tags, api.TagAdministrator) {
			administrators = append(administrators, u.Name)
		}
	}
	anyLeft := func() bool {
		return slices.ContainsFunc(administrators, func(name string) bool { return mayLogIn[name] })
	}
	had := anyLeft()
	for _, u := range changes {
		administrators = slices.DeleteFunc(administrators, func(name string) bool { return name == u.Name })
		if u.Tags != nil && slices.Contains(*u.Tags, api.TagAdministrator) {
			administrators = append(administrators, u.Name)
		}
		if old, _ := s.registry.User(u.Name); u.Password != nil || (u.PasswordHash != nil && *u.PasswordHash != old.PasswordHash) {
			mayLogIn[u.Name] = u.Password != nil || *u.PasswordHash != ""
		}
	}
	if had && !anyLeft() {
		return api.Conflict{Err: errors.New("this would leave no administrator who can log in: first add another one with a password")}
	}
	return nil
}

// HasUser reports whether a local user exists.
func (s *Service) HasUser(user string) bool {
	_, exists := s.User(user)
	return exists
}

// CheckUser returns an error that lists every invalid field of a user.
func CheckUser(name string, u api.NewUser) error {
	_, err := userPut(name, u, auth.AlgorithmSHA256) // the hash is not used
	return err
}

// userPut returns the command that creates or updates a user. The error lists every invalid field.
func userPut(name string, u api.NewUser, algorithm string) (entry.UserPut, error) {
	cmd := entry.UserPut{Name: name}
	err := errors.Join(CheckName("user name", name), setPassword(&cmd, u, algorithm), setTags(&cmd, u.Tags))
	return cmd, err
}

func setPassword(cmd *entry.UserPut, u api.NewUser, algorithm string) error {
	switch {
	case u.Password != nil && u.PasswordHash != nil:
		return errors.New("give either a password or a password_hash")
	case u.Password != nil && *u.Password == "":
		return errors.New("a blank password is not allowed; an empty password_hash makes a user that cannot log in by password")
	case u.Password != nil && len(*u.Password) > passwordBytesMax:
		return fmt.Errorf("a password may have at most %d bytes", passwordBytesMax)
	case u.Password != nil:
		cmd.Hash = auth.Hash(algorithm, *u.Password)
		cmd.Algorithm = algorithm
	case u.PasswordHash != nil:
		cmd.Hash = *u.PasswordHash
		cmd.Algorithm = cmp.Or(u.HashingAlgorithm, auth.AlgorithmSHA256)
		if u.HashingAlgorithm == "" && cmd.Hash != "" && auth.CheckHash(cmd.Hash, auth.AlgorithmSHA512) == nil {
			cmd.Algorithm = auth.AlgorithmSHA512 // no other hash has its length
		}
		return auth.CheckHash(cmd.Hash, cmd.Algorithm)
	default:
		cmd.KeepHash = true
	}
	return nil
}

func setTags(cmd *entry.UserPut, tags *api.Tags) error {
	if tags == nil {
		return nil
	}
	var err error
	cmd.Tags, err = TagsText(*tags)
	return err
}

// TagsText joins the tags of a user or vhost.
func TagsText(tags api.Tags) (string, error) {
	if len(tags) > tagsMax {
		return "", fmt.Errorf("at most %d tags are allowed", tagsMax)
	}
	for _, tag := range tags {
		if err := CheckName("tag", tag); err != nil {
			return "", err
		}
		if strings.Contains(tag, ",") {
			return "", fmt.Errorf("tag %q has a comma", tag)
		}
	}
	return strings.Join(tags, ","), nil
}

// DeleteUser deletes a user; its connections are closed.
func (s *Service) DeleteUser(ctx context.Context, by, name string) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	if err := s.CheckLockout(ctx, api.NewUser{Name: name}); err != nil {
		return err
	}
	if err := s.replaceStandIn(ctx, name); err != nil {
		return err
	}
	err := s.change(ctx, audit.Event{Event: "user_deleted", User: name, By: by},
		func(request uint64) entry.Command { return &entry.UserDelete{Request: request, Name: name} })
	if err != nil {
		return err
	}
	return s.forgetFormer(ctx, name)
}

// SetUserLimit sets one of a user's limits and keeps the other.
func (s *Service) SetUserLimit(ctx context.Context, by, user, limit string, value int) error {
	if value >= math.MaxUint32 {
		return fmt.Errorf("limit %d is too high", value)
	}
	s.changing.Lock() // one command sets both limits, so concurrent changes would overwrite each other
	defer s.changing.Unlock()
	limits := s.registry.Limits(user)
	switch limit {
	case api.LimitConnections:
		limits.Connections = value
	case api.LimitChannels:
		limits.Channels = value
	default:
		return fmt.Errorf("user limit %q is not known; use %s or %s", limit, api.LimitConnections, api.LimitChannels)
	}
	return s.change(ctx, audit.Event{Event: "user_limit", User: user, By: by, Text: fmt.Sprintf("%s: %d", limit, value)},
		func(request uint64) entry.Command {
			return &entry.UserLimits{Request: request, Name: user, MaxConnections: uint32(max(limits.Connections, -1) + 1),
				MaxChannels: uint32(max(limits.Channels, -1) + 1)}
		})
}

// SetPermission sets the permissions of users in vhosts.
func (s *Service) SetPermission(ctx context.Context, by string, permissions ...api.Permission) error {
	var proposals []proposal
	for _, p := range permissions {
		if err := checkPatterns(p.Configure, p.Write, p.Read); err != nil {
			return err
		}
		text := fmt.Sprintf("configure %q, write %q, read %q", p.Configure, p.Write, p.Read)
		what := audit.Event{Event: "permission_set", User: p.User, Vhost: p.Vhost, By: by, Text: text}
		proposals = append(proposals, proposal{what, func(request uint64) entry.Command {
			return &entry.PermissionSet{
				Request: request, User: p.User, Vhost: p.Vhost, Configure: p.Configure, Write: p.Write, Read: p.Read,
			}
		}})
	}
	return s.changeAll(ctx, proposals)
}

// Regrant sets the permissions from a backup in a vhost. It skips the users who were deleted since, even if others have their names.
func (s *Service) Regrant(ctx context.Context, by, vhost string, grants []api.VhostGrant) error {
	created := map[string]uint64{}
	s.o.View(func(m *core.View) {
		for _, u := range m.Users() {
			created[u.Name] = u.Created
		}
	})
	for _, g := range grants {
		if at, exists := created[g.User]; !exists || at != g.Created || IsStandIn(g.User) {
			continue
		}
		for _, p := range g.Topics { // first, because they narrow the permission
			p.User = g.User
			p.Vhost = vhost
			if err := s.SetTopicPermission(ctx, by, p); err != nil {
				return err
			}
		}
		g.Vhost = vhost
		if err := s.SetPermission(ctx, by, g.Permission); err != nil {
			return err
		}
	}
	return nil
}

// checkPatterns validates permission patterns.
func checkPatterns(patterns ...string) (err error) {
	for _, p := range patterns {
		err = errors.Join(err, auth.CheckPattern(p))
	}
	return err
}

// ClearPermission revokes a user's permissions in a vhost, which closes the user's connections to
// it.
func (s *Service) ClearPermission(ctx context.Context, by, user, vhost string) error {
	return s.change(ctx, audit.Event{Event: "permission_cleared", User: user, Vhost: vhost, By: by},
		func(request uint64) entry.Command {
			return &entry.PermissionClear{Request: request, User: user, Vhost: vhost}
		})
}

// SetTopicPermission narrows what routing keys users may use with exchanges.
func (s *Service) SetTopicPermission(ctx context.Context, by string, permissions ...api.TopicPermission) error {
	var proposals []proposal
	for _, p := range permissions {
		if err := errors.Join(CheckTopicExchange(p.Exchange), checkPatterns(p.Write, p.Read)); err != nil {
			return err
		}
		text := fmt.Sprintf("exchange %q, write %q, read %q", p.Exchange, p.Write, p.Read)
		what := audit.Event{Event: "topic_permission_set", User: p.User, Vhost: p.Vhost, By: by, Text: text}
		proposals = append(proposals, proposal{what, func(request uint64) entry.Command {
			return &entry.TopicPermissionSet{
				Request: request, User: p.User, Vhost: p.Vhost, Exchange: p.Exchange, Write: p.Write, Read: p.Read,
			}
		}})
	}
	return s.changeAll(ctx, proposals)
}

// ClearTopicPermission undoes SetTopicPermission.
func (s *Service) ClearTopicPermission(ctx context.Context, by, user, vhost, exchange string) error {
	return s.change(ctx, audit.Event{Event: "topic_permission_cleared", User: user, Vhost: vhost, By: by, Text: exchange},
		func(request uint64) entry.Command {
			return &entry.TopicPermissionClear{Request: request, User: user, Vhost: vhost, Exchange: exchange}
		})
}
