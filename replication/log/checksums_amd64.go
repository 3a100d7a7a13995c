package log

import "golang.org/x/sys/cpu"

// appendSums is appendEachSum, three chunks side by side where it can. hash/crc32 jumps about within 4 KiB, which the processor
// does not foresee: for data that another core has written, or that have left the cache, it takes more than twice as long.
func appendSums(sums []uint32, data []byte) []uint32 {
	for ; cpu.X86.HasSSE42 && len(data) >= 3*chunkBytes; data = data[3*chunkBytes:] {
		a, b, c := sumThreeSSE42((*[3 * chunkBytes]byte)(data))
		sums = append(sums, a, b, c)
	}
	return appendEachSum(sums, data)
}

//go:noescape
func sumThreeSSE42(chunks *[3 * chunkBytes]byte) (a, b, c uint32)
