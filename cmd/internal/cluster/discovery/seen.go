package discovery

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
)

// seenFile lists the addresses at which a node without data has found an established cluster. After a
// restart, the node founds none until each of them has answered that it has no cluster.
const seenFile = "cluster-seen"

// Files are the small files of a node's data directory.
type Files interface {
	ReadFile(name string) ([]byte, error)
	Replace(name string, content []byte) error
	Remove(name string) error
}

func (k *seeker) loadSeen() error {
	text, err := k.files.ReadFile(seenFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, address := range strings.Fields(string(text)) {
		k.seen[address] = true
		k.callers[address] = true
		k.clustered[address] = true
	}
	return err
}

// saveSeen adds the established members of a survey, and those that have called, to seenFile.
func (k *seeker) saveSeen(v *survey) error {
	seen := maps.Clone(k.seen)
	k.mu.Lock()
	maps.Copy(seen, k.callers)
	k.mu.Unlock()
	for _, c := range v.answered {
		if c.answer.Claim == Firm && c.answer.Cluster != "" && len(seen) < callersMax {
			seen[c.answer.Address] = true
		}
	}
	if maps.Equal(seen, k.seen) {
		return nil
	}
	if err := k.files.Replace(seenFile, []byte(strings.Join(slices.Sorted(maps.Keys(seen)), "\n"))); err != nil {
		return err
	}
	k.seen = seen
	return nil
}

// ForgetSeen removes the record of the clusters that Find has seen, once the node belongs to one.
func (s *Service) ForgetSeen() error {
	if err := s.files.Remove(seenFile); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
