package accounts

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session/auth"
)

// An application's former password can outlast its change, until all instances have the new one.

const (
	// formerPrefix begins the name of a parameter with a user's formerPassword. Its zero byte hides it.
	formerPrefix   = "\x00former-password/"
	longestOverlap = 30 * 24 * time.Hour
)

type formerPassword struct {
	Hash      string    `json:"hash"`
	Algorithm string    `json:"algorithm"`
	Until     time.Time `json:"until"`
	// The overlap holds only for this user and this new hash, so a further change or a deletion ends it in the same entry.
	User      []byte `json:"user"`
	Successor string `json:"successor"`
}

func formerPasswords(m *core.View) map[string]formerPassword {
	all := map[string]formerPassword{}
	for _, p := range m.Parameters() {
		var f formerPassword
		if user, ok := strings.CutPrefix(p.Name, formerPrefix); ok && json.Unmarshal([]byte(p.Value), &f) == nil {
			all[user] = f
		}
	}
	return all
}

// FormerPassword implements auth.Options.Former. A user with a tag has none, because a browser's login with it would
// outlast the overlap.
func (s *Service) FormerPassword(u auth.User) (hash, algorithm string) {
	f, ok := (*s.formers.Load())[u.Name]
	applies := ok && f.Successor == u.PasswordHash && bytes.Equal(f.User, s.registry.UserID(u.Name))
	if !applies || len(u.Tags) > 0 || time.Now().After(f.Until) {
		return "", ""
	}
	return f.Hash, f.Algorithm
}

// beginOverlap stores a user's password before cmd replaces it, so that no login fails in between.
func (s *Service) beginOverlap(ctx context.Context, u api.NewUser, cmd *entry.UserPut) error {
	old, exists := s.registry.User(u.Name)
	switch {
	case !(u.OverlapSeconds > 0 && u.OverlapSeconds <= longestOverlap.Seconds()):
		return errors.New("an overlap lasts at most 30 days")
	case !exists || u.Password == nil:
		return errors.New("an overlap needs an existing user and a new password")
	case cmd.Tags != "":
		return errors.New("only a user without tags can have an overlap: give the application a user of its own")
	}
	f := formerPassword{Hash: old.PasswordHash, Algorithm: old.Algorithm, User: s.registry.UserID(u.Name), Successor: cmd.Hash}
	if auth.Verify(old.PasswordHash, old.Algorithm, *u.Password) { // a repeated request changes only the end of its overlap
		if f = (*s.formers.Load())[u.Name]; f.Successor != old.PasswordHash {
			return errors.New("the user has this password already, and its former one is not known any more")
		}
		cmd.Hash, cmd.Algorithm, cmd.KeepHash = "", "", true
	}
	f.Until = time.Now().Add(time.Duration(u.OverlapSeconds * float64(time.Second)))
	value, _ := json.Marshal(f) // it has nothing that can fail
	return s.storeFormer(ctx, u.Name, string(value))
}

// forgetFormer deletes the hash of an overlap that a change has ended.
func (s *Service) forgetFormer(ctx context.Context, user string) error {
	f, stored := (*s.formers.Load())[user]
	if u, _ := s.registry.User(user); !stored || u.PasswordHash == f.Successor {
		return nil
	}
	return s.storeFormer(ctx, user, "")
}

func (s *Service) storeFormer(ctx context.Context, user, value string) error {
	_, err := s.Propose(ctx, func(request uint64) entry.Command {
		return &entry.Parameter{Request: request, Name: formerPrefix + user, Value: value}
	})
	return err
}
