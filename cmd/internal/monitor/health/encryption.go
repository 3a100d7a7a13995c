package health

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/link/wire"
)

// unencryptedCopies reports plain copies of data that is encrypted elsewhere.
func unencryptedCopies(f *Facts) (found []api.Problem) {
	add := func(p api.Problem) {
		p.ID = api.ProblemNotEncrypted
		p.Severity = api.Warning
		found = append(found, p)
	}
	if !f.Encrypted {
		if other := f.encryptingPeer(); other != "" {
			add(api.Problem{
				Node:   f.name(),
				What:   f.name() + " does not encrypt its files",
				Why:    "It has the same messages as " + other + ", which does.",
				Remedy: "Start it with --encryption-key-file or --encryption-key-command, then run: understudy encryption rewrite",
			})
		}
		return found
	}
	if f.PlainBytes > 0 {
		add(api.Problem{
			Node:   f.name(),
			What:   f.name() + " still has unencrypted files",
			Why:    fmt.Sprintf("%d bytes were written before encryption was turned on.", f.PlainBytes),
			Remedy: "Run: understudy encryption rewrite",
		})
	}
	for _, name := range f.Link.PlainReaders {
		p := api.Problem{
			About:  name,
			What:   "The standby " + name + " does not encrypt its files",
			Why:    "It receives the messages that this cluster encrypts.",
			Remedy: "Start each of its nodes with --encryption-key-file or --encryption-key-command, then run there: understudy encryption rewrite",
		}
		if wire.IsBackup(name) {
			p.What = "The running " + name + " is not encrypted"
			p.Remedy = "Set backup-encrypt-to, or give the backup's command --encrypt-to. Then remove the unencrypted backups."
		}
		add(p)
	}
	return found
}

// encryptingPeer names a member or a standby that encrypts its files, or returns "".
func (f *Facts) encryptingPeer() string {
	for _, m := range f.answering() {
		if m.Report.Encrypted {
			return api.NodeName(m.ID)
		}
	}
	for _, name := range f.Link.EncryptingReaders {
		if !wire.IsBackup(name) {
			return "the standby " + name
		}
	}
	return ""
}

func unusableKeys(f *Facts) []api.Problem {
	if f.KeyError == "" {
		return nil
	}
	return []api.Problem{{
		ID: api.ProblemEncryptionKey, Severity: api.Warning, Node: f.name(), What: f.name() + " cannot use its encryption keys",
		Why:    sentence("The reason: "+f.KeyError) + " It still runs with the former keys, but may not start again.",
		Remedy: "Repair the key file or the key command. No restart is needed.",
	}}
}
