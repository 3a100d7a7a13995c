package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/understudy-mq/understudy/internal/textfile"
)

const (
	// recipientsMax limits the public keys to which a backup is encrypted, so that the manifest and
	// the files' headers stay small.
	recipientsMax = 20
	// keyFileBytes limits the number of bytes read from a file with age keys.
	keyFileBytes = 1 << 20
	// An age file's payload has an authentication tag for each chunk.
	ageChunkBytes = 64 << 10
	ageTagBytes   = 16
	secretPrefix  = "AGE-SECRET-KEY-"
)

// Recipients are the age public keys to which a backup is encrypted. The zero value has none.
type Recipients struct {
	keys  []age.Recipient
	names []string // the keys in text form, sorted
}

// ParseRecipients parses values that are each an age public key or the path of a file with such
// keys.
func ParseRecipients(values []string) (r Recipients, err error) {
	var texts []string
	for _, value := range values {
		text := value
		if _, missing := os.Stat(value); !isSecret(value) && (missing == nil || !strings.HasPrefix(value, "age1")) {
			if text, err = readKeys(value); err != nil {
				return r, fmt.Errorf("expected a public key (age1...) or a file with some: %w", err)
			}
		}
		texts = append(texts, text)
	}
	return ParsePublicKeys(texts)
}

// PublicKeys returns the keys in text form, sorted.
func (r Recipients) PublicKeys() []string { return r.names }

// ParsePublicKeys parses texts with age public keys, one a line. It reads no file.
func ParsePublicKeys(texts []string) (r Recipients, err error) {
	for _, text := range texts {
		if isSecret(text) {
			return r, errors.New("a private key was given: only its public key (age1...) belongs on the host that takes backups")
		}
		//lint:ignore SA1019 users have X25519 keys, and post-quantum ones are accepted too
		keys, err := age.ParseRecipients(strings.NewReader(text))
		if err != nil { // err is not returned, because it may quote a secret
			return r, errors.New("a value is not an age public key (age1...), or a file with one a line: create one with understudy backup generate-key")
		}
		for _, k := range keys {
			if name := fmt.Sprint(k); !slices.Contains(r.names, name) {
				r.keys = append(r.keys, k)
				r.names = append(r.names, name)
			}
		}
	}
	slices.Sort(r.names)
	if len(r.keys) > recipientsMax {
		return r, fmt.Errorf("%d public keys were given, and at most %d are allowed", len(r.keys), recipientsMax)
	}
	if len(r.keys) > 0 {
		_, err = age.Encrypt(io.Discard, r.keys...) // fails if post-quantum keys are mixed with other keys
	}
	return r, err
}

func isSecret(text string) bool { return strings.Contains(strings.ToUpper(text), secretPrefix) }

func readKeys(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, keyFileBytes))
	if err := textfile.Check(b); err != nil {
		return "", err
	}
	return string(textfile.Decode(b)), err
}

// Identities are age private keys.
type Identities struct{ keys []age.Identity }

// ReadIdentities reads a file with private keys, as age-keygen writes it. An empty path gives no
// keys.
func ReadIdentities(path string) (ids Identities, err error) {
	if path == "" {
		return ids, nil
	}
	if isSecret(path) {
		return ids, errors.New("the value is a private key: put it into a file, and name that file")
	}
	text, err := readKeys(path)
	if err != nil {
		return ids, err
	}
	if ids.keys, err = age.ParseIdentities(strings.NewReader(text)); err != nil { // err is not returned, because it may quote a key
		return ids, fmt.Errorf("%s is not a list of age private keys (%s...)", path, secretPrefix)
	}
	return ids, nil
}

// GenerateKey returns a new age key pair.
func GenerateKey() (public, private string, err error) {
	//lint:ignore SA1019 older versions of the age command cannot open a backup with a post-quantum key
	id, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", err
	}
	return id.Recipient().String(), id.String(), nil
}

// encryption is the part of a manifest that describes the ciphertext.
type encryption struct {
	Recipients []string `json:"recipients"`
	Snapshots  []stored `json:"snapshots"`
}

// stored holds the size and checksum of a file as it is stored, after any encryption.
type stored struct {
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"`
}

// recipients returns the public keys of an encrypted backup, or nil.
func (m *manifest) recipients() []string {
	if m.Encryption == nil {
		return nil
	}
	return m.Encryption.Recipients
}

// encrypt returns a reader that encrypts size bytes of plain. It also returns the length of the
// ciphertext, which S3 needs before the upload.
func (r Recipients) encrypt(plain io.Reader, size int64) (io.Reader, int64, error) {
	e := &encrypter{plain: plain}
	var err error
	if e.cipher, err = age.Encrypt(&e.ready, r.keys...); err != nil {
		return nil, 0, err
	}
	chunks := max(1, (size+ageChunkBytes-1)/ageChunkBytes)
	return e, int64(e.ready.Len()) + size + chunks*ageTagBytes, nil // e.ready already holds the age header
}

// encrypter turns age's writer into a reader.
type encrypter struct {
	plain  io.Reader
	cipher io.WriteCloser
	ready  bytes.Buffer
	err    error // io.EOF after the last chunk
}

func (e *encrypter) Read(b []byte) (int, error) {
	for e.ready.Len() == 0 && e.err == nil {
		if _, e.err = io.CopyN(e.cipher, e.plain, ageChunkBytes); e.err == io.EOF {
			e.err = cmp.Or(e.cipher.Close(), io.EOF)
		}
	}
	if e.ready.Len() == 0 {
		return 0, e.err
	}
	return e.ready.Read(b)
}

// putSnapshot stores a snapshot, encrypted if there are recipients.
func (t *taking) putSnapshot(ctx context.Context, name string, from io.Reader, size int64) error {
	e := t.m.Encryption
	if e == nil {
		return t.o.To.Put(ctx, name, from, size)
	}
	from, size, err := t.o.EncryptTo.encrypt(from, size)
	if err != nil {
		return err
	}
	sum := sha256.New()
	err = t.o.To.Put(ctx, name, io.TeeReader(from, sum), size)
	e.Snapshots = append(e.Snapshots, stored{size, hex.EncodeToString(sum.Sum(nil))})
	return err
}

// encryptPiece encrypts a file of log entries except for its first line. That line has only log
// positions, which are needed to resume the backup without a private key.
func (r Recipients) encryptPiece(piece []byte) ([]byte, error) {
	if len(r.keys) == 0 {
		return piece, nil
	}
	line := bytes.IndexByte(piece, '\n') + 1
	body, size, err := r.encrypt(bytes.NewReader(piece[line:]), int64(len(piece)-line))
	if err != nil {
		return nil, err
	}
	out := bytes.NewBuffer(append(make([]byte, 0, int64(line)+size+bytes.MinRead), piece[:line]...))
	_, err = out.ReadFrom(body)
	return out.Bytes(), err
}

// ErrLocked means that a backup is encrypted, and none of its private keys was given.
var ErrLocked = errors.New("a private key is missing")

// Locked reports whether the backup is encrypted and Unlock has not succeeded.
func (b *Backup) Locked() bool { return b.manifest.Encryption != nil && b.identities == nil }

// Unlock makes an encrypted backup readable. If no key in ids fits, it returns ErrLocked with the
// backup's public keys in the text.
func (b *Backup) Unlock(ids Identities) error {
	if !b.Locked() {
		return nil
	}
	for _, id := range ids.keys {
		var public string
		switch id := id.(type) {
		case *age.X25519Identity:
			public = id.Recipient().String()
		case *age.HybridIdentity:
			public = id.Recipient().String()
		}
		if slices.Contains(b.EncryptedTo, public) {
			b.identities = ids.keys
			return nil
		}
	}
	return b.errLocked()
}

func (b *Backup) errLocked() error {
	names := slices.Clone(b.EncryptedTo)
	for i, name := range names {
		if shown := 80; len(name) > shown { // a post-quantum key has 2,000 characters
			names[i] = name[:shown] + "..."
		}
	}
	return fmt.Errorf("%w: backup %s is encrypted to %s; name a file with the private key in --identity-file",
		ErrLocked, b.ID, strings.Join(names, ", "))
}

// decryptPiece decrypts a file of log entries, if the backup is encrypted.
func (b *Backup) decryptPiece(name string, piece []byte) ([]byte, error) {
	if b.manifest.Encryption == nil {
		return piece, nil
	}
	line := bytes.IndexByte(piece, '\n') + 1
	out := bytes.NewBuffer(append(make([]byte, 0, len(piece)+bytes.MinRead), piece[:line]...))
	body, err := age.Decrypt(bytes.NewReader(piece[line:]), b.identities...)
	if err == nil {
		_, err = out.ReadFrom(body)
	}
	if err != nil {
		return nil, damaged{name, "it cannot be decrypted"}
	}
	return out.Bytes(), nil
}

// decrypter decrypts a snapshot while it is read. Its errors distinguish a corrupt file from a
// failure of the storage.
type decrypter struct {
	name   string
	keys   []age.Identity
	from   io.Reader
	failed error // the error from reading the ciphertext, if any
	plain  io.Reader
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

func (d *decrypter) Read(b []byte) (n int, err error) {
	if d.plain == nil {
		d.plain, err = age.Decrypt(readerFunc(func(b []byte) (int, error) {
			n, err := d.from.Read(b)
			if err != nil && err != io.EOF {
				d.failed = err
			}
			return n, err
		}), d.keys...)
	}
	if err == nil {
		n, err = d.plain.Read(b)
	}
	if err != nil && err != io.EOF {
		err = cmp.Or[error](d.failed, damaged{d.name, "the file is corrupt"})
	}
	return n, err
}
