package reconfigure

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/internal/peersecret"
)

// randomBytesMin is the length below which a secret has no fingerprint, because that would let its reader test guesses.
const randomBytesMin = 32

// fingerprintOf and the name of a secret are its key in a Summary.
const fingerprintOf = "the fingerprint of "

// Secret is a secret that nodes share. A reload puts the content of its file into force, on all nodes at nearly the same
// time. Following the file at once would exclude a node as soon as somebody copies the wrong one.
type Secret struct {
	name    string
	read    func() ([]string, error)
	use     func([]string) error
	inForce atomic.Pointer[[]string]
}

// NewSecret describes a secret that is in force. name begins the names of all its settings.
func NewSecret(name string, inForce []string, read func() ([]string, error), use func([]string) error) *Secret {
	x := &Secret{name: name, read: read, use: use}
	x.inForce.Store(&inForce)
	return x
}

func (x *Secret) isInForce(texts []string) bool { return slices.Equal(texts, *x.inForce.Load()) }

// Fingerprints identify the values in force without revealing them. A weak secret has none.
func (x *Secret) Fingerprints() (parts []string) {
	for _, text := range *x.inForce.Load() {
		if len(text) < randomBytesMin || peersecret.IsWeak(text) {
			return nil
		}
		parts = append(parts, fmt.Sprintf("%.4x", sha256.Sum256([]byte("understudy-fingerprint\x00"+text))))
	}
	return parts
}

func (x *Secret) fingerprint() string { return strings.Join(x.Fingerprints(), "+") }

// readSecrets returns the contents that differ from those in force, in the order of Options.Secrets.
func (s *Service) readSecrets() ([][]string, error) {
	changed := make([][]string, len(s.o.Secrets))
	for i, x := range s.o.Secrets {
		texts, err := x.read()
		if err != nil {
			return nil, err
		}
		if !x.isInForce(texts) {
			changed[i] = texts
		}
	}
	return changed, nil
}

// useSecrets puts the result of readSecrets into force, and adds it to the result of a reload.
func (s *Service) useSecrets(changed [][]string, dryRun bool, result *api.Reloaded) error {
	for i, x := range s.o.Secrets {
		if changed[i] == nil {
			continue
		}
		change := api.SettingChange{Name: x.name, From: safetext.Hidden, To: safetext.Hidden}
		// The file may fit only the new values of the secret's other settings, such as an alternate secret.
		if slices.ContainsFunc(result.Restart, func(c api.SettingChange) bool { return strings.HasPrefix(c.Name, x.name) }) {
			result.Restart = append(result.Restart, change)
			continue
		}
		result.Changed = append(result.Changed, change)
		if dryRun {
			continue
		}
		if err := x.use(changed[i]); err != nil {
			return err
		}
		x.inForce.Store(&changed[i])
	}
	return nil
}

// NotInForce returns the problems of this node's files that are not in force, and of the members whose secret it would refuse.
// summaries has their results of Summary.
func (s *Service) NotInForce(summaries map[uint64]map[string]string) (found []api.Problem) {
	node := api.NodeName(s.o.Groups.Self())
	if changes := s.o.Live.Restart(); len(changes) > 0 {
		found = append(found, api.Problem{
			ID: api.ProblemSettingsNotInForce, Severity: api.Warning, Node: node, About: "restart",
			What: "A changed setting is not in force on " + node, Why: changes[0].Name + " needs a restart.",
			Remedy: "Restart the nodes one at a time. understudy settings show lists all such changes.",
		})
	}
	for _, x := range s.o.Secrets {
		found = append(found, x.refusedMembers(summaries)...)
	}
	return append(found, s.staleSecrets(node)...)
}

// refusedMembers finds the members that only an open connection keeps in the cluster.
func (x *Secret) refusedMembers(summaries map[uint64]map[string]string) (found []api.Problem) {
	accepted := x.fingerprint()
	for _, id := range slices.Sorted(maps.Keys(summaries)) {
		proved, _, _ := strings.Cut(summaries[id][fingerprintOf+x.name], "+")
		if accepted != "" && !strings.Contains(accepted, proved) {
			found = append(found, api.Problem{
				ID: api.ProblemSettingsNotInForce, Severity: api.Warning, Node: api.NodeName(id), About: "another " + x.name,
				What:   "Some node refuses the " + x.name + " of " + api.NodeName(id),
				Why:    "The nodes cannot connect again after a restart or a network fault.",
				Remedy: "Give all nodes the same file, and run at each site: understudy settings reload",
			})
		}
	}
	return found
}

func (s *Service) staleSecrets(node string) (found []api.Problem) {
	for _, x := range s.o.Secrets {
		p := api.Problem{
			ID: api.ProblemSettingsNotInForce, Severity: api.Warning, Node: node, About: x.name,
			What:   "The " + x.name + " in force on " + node + " differs from its file",
			Why:    "A restart would change the secret of this node alone, and the other nodes may then refuse it.",
			Remedy: "Give all nodes the same file, and run at each site: understudy settings reload",
		}
		texts, err := x.read()
		if err != nil {
			p.Why, p.Remedy = "A restart would fail: "+err.Error()+".", "Put the file back."
		}
		if err != nil || !x.isInForce(texts) {
			found = append(found, p)
		}
	}
	return found
}
