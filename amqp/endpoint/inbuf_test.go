package endpoint

import "testing"

func TestReadBufferGrowsOnlyWithReceivedBytes(t *testing.T) {
	const frameMax = 131072 + 8
	var in inbuf
	in.arrange(0, frameMax)
	if len(in.room()) != readBytesMin {
		t.Fatalf("it begins with %d octets", len(in.room()))
	}
	in.filled(readBytesMin - 100)
	in.filled(100)
	copy(in.buf[readBytesMin-4:], "tail")
	in.taken(readBytesMin - 4)
	in.arrange(0, frameMax)
	if len(in.buf) != readBytesMin || string(in.octets()) != "tail" {
		t.Errorf("a tail is moved to the front of %d octets: %q", len(in.buf), in.octets())
	}
	in.taken(4)
	in.arrange(0, frameMax)
	copy(in.buf, "a frame")
	for in.filled(len(in.room())); in.end < frameMax; in.filled(len(in.room())) {
		in.arrange(frameMax, frameMax)
		if len(in.room()) == 0 {
			t.Fatalf("no room behind %d octets", in.end)
		}
		if string(in.octets()[:7]) != "a frame" {
			t.Fatal("the frame at hand was lost")
		}
	}
	if len(in.buf) > readBytesMax {
		t.Errorf("the buffer grew to %d octets", len(in.buf))
	}
}

func TestReadBufferShrinksWhenLittleComes(t *testing.T) {
	for _, waits := range []bool{false, true} {
		in := inbuf{size: readBytesMax}
		for range smallReadsMax {
			if len(in.room()) != readBytesMax {
				t.Fatalf("it has %d octets too early", len(in.buf))
			}
			in.filled(100)
			in.taken(100)
			if waits {
				in.idle()
			}
			in.arrange(0, 0)
		}
		if len(in.room()) != readBytesMin {
			t.Errorf("waits %v: it has %d octets", waits, len(in.buf))
		}
	}
}

func TestAnIdleReaderKeepsABufferOnlyForUnprocessedBytes(t *testing.T) {
	var in inbuf
	copy(in.room(), "half a frame")
	in.filled(12)
	in.idle()
	if string(in.octets()) != "half a frame" {
		t.Fatalf("%q is in hand", in.octets())
	}
	in.taken(12)
	in.idle()
	if in.buf != nil || in.from != nil {
		t.Error("it keeps its buffer")
	}
}

func TestReadBufferGrowsWhileSmallFramesFillIt(t *testing.T) {
	var in inbuf
	for _, want := range []int{readBytesMin, 4 * readBytesMin, readBytesMax, readBytesMax} {
		in.filled(len(in.room()))
		if len(in.buf) != want {
			t.Fatalf("it has %d octets, want %d", len(in.buf), want)
		}
		in.taken(len(in.octets()) - 4)
		in.arrange(100, 131072)
	}
}

func TestOnlyABigBodyThatComesQuicklyGetsTheBiggestBuffer(t *testing.T) {
	const frame = 128 << 10
	for _, c := range []struct {
		bulk       bool
		read, want int
	}{{true, 1 << 20, readBytesBulk}, {false, 1 << 20, readBytesMax}, {true, 5000, readBytesMax}} {
		in := inbuf{bulk: c.bulk}
		for range 200 {
			in.filled(min(len(in.room()), c.read))
			in.taken(len(in.octets()) / frame * frame)
			in.arrange(frame, frame)
		}
		if len(in.buf) != c.want {
			t.Errorf("in bulk: %v, reads of %d octets: a buffer of %d, want %d", c.bulk, c.read, len(in.buf), c.want)
		}
	}
}
