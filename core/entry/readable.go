package entry

import "fmt"

// Readable checks that a node that supports the feature level can decode the whole entry. Errors
// wrap ErrUnknown if a newer version wrote it, or ErrMalformed. Empty data is one of Raft's own
// entries, and readable. Only the header of a Replay is checked, because nested replays are not
// applied.
func Readable(data []byte, level uint64) error {
	if len(data) == 0 {
		return nil
	}
	if IsReplay(data) {
		_, err := ReadReplay(data)
		return err
	}
	r, err := Read(data)
	if err != nil {
		return err
	}
	var hot struct {
		publish Publish
		settle  Settle
		written Written
	}
	for b, ok := r.Next(); ok; b, ok = r.Next() {
		for rest := b.Commands; len(rest) > 0 && err == nil; {
			switch Kind(rest[0]) {
			case KindPublish:
				rest, err = DecodePublish(rest, &hot.publish)
			case KindSettle:
				rest, err = DecodeSettle(rest, &hot.settle)
			case KindWritten:
				rest, err = DecodeWritten(rest, &hot.written)
			default:
				rest, err = readable(rest, level)
			}
		}
		if err != nil {
			return fmt.Errorf("batch %d of node %d: %w", b.Seq, b.Node, err)
		}
	}
	return r.Err()
}

func readable(b []byte, level uint64) (rest []byte, err error) {
	cmd, rest, err := Next(b)
	if x, ok := cmd.(*LevelRaise); ok && err == nil {
		err = x.Readable(level)
	}
	return rest, err
}
