package atrest

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
)

// An encrypted file starts with a header. The numbers are little endian:
//
//	0 magic   8 version   12 id of the data key   20 salt   52 zero   60 CRC-32C of the bytes before
const (
	HeaderBytes   = 64
	headerMagic   = "\x89USTDENC"
	headerVersion = 1
	saltBytes     = 32
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// header is the start of an encrypted file. The zero header stands for a plain file.
type header struct {
	key  KeyID
	salt [saltBytes]byte

	corrected bool // one bit is wrong on the disk
}

func (h header) plain() bool { return h.key == KeyID{} }

// bytes returns the offset at which the file's content starts.
func (h header) bytes() int64 {
	if h.plain() {
		return 0
	}
	return HeaderBytes
}

func (h header) encode() []byte {
	b := binary.LittleEndian.AppendUint32([]byte(headerMagic), headerVersion)
	b = append(append(b, h.key[:]...), h.salt[:]...)
	b = binary.LittleEndian.AppendUint64(b, 0)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// readHeader returns the zero header unless the file starts with one that has at most one wrong bit. Any
// other damage reads as damaged content, which every caller detects and handles already.
func readHeader(f io.ReaderAt) (h header, empty bool, err error) {
	var b [HeaderBytes]byte
	n, err := damage.ReadAt(f, b[:], 0)
	if n < len(b) || errors.Is(err, damage.ErrBadBlock) { // an unread header must not make the file plain
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return h, n == 0, err
	}
	corrected := !intactHeader(b[:])
	if corrected && !correctHeader(b[:]) {
		return h, false, nil
	}
	if v := binary.LittleEndian.Uint32(b[8:]); v != headerVersion {
		return h, false, fmt.Errorf("it has encryption format %d, and this version reads %d", v, headerVersion)
	}
	return header{KeyID(b[12:20]), [saltBytes]byte(b[20:52]), corrected}, false, nil
}

func intactHeader(b []byte) bool {
	return string(b[:8]) == headerMagic && crc32.Checksum(b[:60], castagnoli) == binary.LittleEndian.Uint32(b[60:])
}

// correctHeader undoes one flipped bit, which would otherwise cost the whole file.
func correctHeader(b []byte) bool {
	for bit := range 8 * len(b) {
		b[bit/8] ^= 1 << (bit % 8)
		if intactHeader(b) {
			return true
		}
		b[bit/8] ^= 1 << (bit % 8)
	}
	return false
}

// Inspect returns the id of a file's data key, which is zero for a plain file. It needs no key. fs
// is the file system below any encryption. The file must not be one that the process has locked.
func Inspect(fs vfs.FS, name string) (KeyID, error) {
	h, err := storedHeader(fs, name)
	return h.key, err
}

func storedHeader(fs vfs.FS, name string) (header, error) {
	f, err := fs.Open(name)
	if err != nil {
		return header{}, err
	}
	defer f.Close()
	h, _, err := readHeader(f)
	if err != nil {
		return header{}, fmt.Errorf("%s: %w", name, err)
	}
	return h, nil
}

// codec encrypts and decrypts one file.
type codec struct {
	header
	block cipher.Block // nil for a plain file
}

func codecOf(k Key, h header) *codec {
	return &codec{h, k.Cipher(h.salt[:], "understudy file")}
}

// newCodec returns the cipher state for a new file, with a keystream that has never been used.
func newCodec(k Key) *codec {
	if k.IsZero() {
		return &codec{}
	}
	h := header{key: k.ID}
	rand.Read(h.salt[:]) //nolint:errcheck // it never fails
	return codecOf(k, h)
}

// streamAt returns the keystream from an offset on. The counter is the number of the block.
func (c *codec) streamAt(offset int64) cipher.Stream {
	var counter [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[8:], uint64(offset/aes.BlockSize))
	s := cipher.NewCTR(c.block, counter[:])
	skipped := counter[:offset%aes.BlockSize]
	s.XORKeyStream(skipped, skipped)
	return s
}

// ErrHeader means that an open file's header has changed on the disk.
var ErrHeader = errors.New("the header of its encryption is damaged")

// CheckHeader returns an error if an open file has lost its name, or if its header is damaged.
// Its handles do not notice that. Without encryption it does nothing.
func CheckHeader(disk vfs.FS, name string) error {
	fs := layerOf(disk)
	if fs == nil {
		return nil
	}
	path := filepath.Clean(name)
	defer fs.claim(path)()
	fs.mu.Lock()
	n := fs.open[path]
	fs.mu.Unlock()
	if n == nil {
		return nil
	}
	n.swap.RLock()
	defer n.swap.RUnlock()
	h, err := storedHeader(fs.FS, name)
	if err == nil && (h.corrected || h.key != n.header().key) {
		return fmt.Errorf("%s: %w", name, ErrHeader)
	}
	return err
}

// RestoreHeader replaces an open file that has failed CheckHeader by a copy of its content, as FS.Rewrite does.
func RestoreHeader(disk vfs.FS, name string, step func(bytes int64) error) error {
	return layerOf(disk).rewrite(name, step, func(*inode) bool { return true })
}

// layerOf returns the encrypting layer of a file system, or nil.
func layerOf(disk vfs.FS) *FS {
	for ; disk != nil; disk = disk.Unwrap() {
		if fs, ok := disk.(*FS); ok {
			return fs
		}
	}
	return nil
}
