package main

// An edit changes files of the installed Go. The functions that the edits call are in the directory
// additions. New statements share an existing line, so that stack traces keep their line numbers.
type edit struct {
	name  string
	why   string
	files string // a pattern of paths below GOROOT/src
	old   string // must occur in the files exactly once, unless everywhere is set
	new   string // replaces old, which it can include as $0

	everywhere bool
}

var edits = []edit{
	// Turns.
	{
		name:  "goroutine state",
		why:   "Each goroutine has a number, a rank and a simulated process.",
		files: "runtime/runtime2.go",
		old:   "\tbubble  *synctestBubble",
		new:   "$0; replay replayGoroutine",
	},
	{
		name:  "goroutine start",
		why:   "A goroutine that starts in the run's bubble takes part in the run.",
		files: "runtime/proc.go",
		old:   "newg.bubble = callergp.bubble",
		new:   "$0; replayJoin(newg, callergp)",
	},
	{
		name:  "goroutine end",
		why:   "A goroutine that ends gives up the turn.",
		files: "runtime/proc.go",
		old:   "func gdestroy(gp *g) {",
		new:   "$0 replayLeave(gp);",
	},
	{
		name:  "run queue",
		why:   "A goroutine that becomes runnable waits for its turn, and not in the processor's queue.",
		files: "runtime/proc.go",
		old:   "func runqput(pp *p, gp *g, next bool) {",
		new:   "$0 if replayEnqueue(gp) { return };",
	},
	{
		name:  "next turn",
		why:   "The seed chooses the next goroutine whenever no goroutine has the turn.",
		files: "runtime/proc.go",
		old:   "\t// Poll network.\n\t// This netpoll is only an optimization",
		new:   "if gp := replayNext(); gp != nil { return gp, false, false } $0",
	},
	{
		name:  "blocking",
		why:   "A goroutine gives up the turn when the program blocks, but not for the garbage collector.",
		files: "runtime/proc.go",
		old:   "func park_m(gp *g) {",
		new:   "$0 replayPark(gp);",
	},
	{
		name:  "cancelled blocking",
		why:   "A goroutine that does not block after all takes the turn back.",
		files: "runtime/proc.go",
		old:   "execute(gp, true) // Schedule it back",
		new:   "replayTake(gp); $0",
	},
	{
		name:  "coroutines",
		why:   "iter.Pull switches goroutines without the scheduler, so it passes the turn on directly.",
		files: "runtime/coro.go",
		old:   "gogo(&gnext.sched)",
		new:   "replayTake(gnext); $0",
	},
	{
		name:  "Gosched",
		why:   "A goroutine that spins must let the others run.",
		files: "runtime/proc.go",
		old:   "func Gosched() {",
		new:   "$0 if replayGosched(sys.GetCallerPC()) { return };",
	},

	// Locks.
	{
		name:  "Mutex.Lock",
		why:   "Some schedules end a turn before a lock. The method is not inlined, so that its caller is known.",
		files: "sync/mutex.go",
		old:   "func (m *Mutex) Lock() {",
		new:   "//go:noinline\n$0 replayLock();",
	},
	{
		name:  "RWMutex.Lock",
		why:   "As for Mutex.Lock.",
		files: "sync/rwmutex.go",
		old:   "func (rw *RWMutex) Lock() {",
		new:   "//go:noinline\n$0 replayLock();",
	},
	{
		name:  "RWMutex.RLock",
		why:   "As for Mutex.Lock.",
		files: "sync/rwmutex.go",
		old:   "func (rw *RWMutex) RLock() {",
		new:   "//go:noinline\n$0 replayLock();",
	},
	{
		name:       "waiting for a mutex",
		why:        "Simulated time passes while a goroutine waits for a mutex, so that the holder can be slow or paused.",
		files:      "runtime/synctest.go",
		old:        "gp.waitreason.isIdleInSynctest()",
		new:        "replayIsIdle(gp)",
		everywhere: true,
	},
	{
		name:  "mutex starvation",
		why:   "A mutex measures the wait of its goroutines in simulated time.",
		files: "runtime/sema.go",
		old:   "func internal_sync_nanotime() int64 {",
		new:   "$0 if bubble := getg().bubble; bubble != nil { return bubble.now };",
	},

	// Clocks.
	{
		name:  "time.Now",
		why:   "The clock of a simulated process can drift.",
		files: "runtime/time.go",
		old:   "func time_runtimeNow() (sec int64, nsec int32, mono int64) {",
		new:   "$0 if now, drifts := replayLocalTime(); drifts { return now / 1e9, int32(now % 1e9), 0 };",
	},
	{
		name:  "timer state",
		why:   "A timer belongs to the simulated process that has set it.",
		files: "runtime/time.go",
		old:   "type timer struct {",
		new:   "$0 process *replayProcess;",
	},
	{
		name:  "setting a timer",
		why:   "A timer runs at the rate of its process's clock.",
		files: "runtime/time.go",
		old:   "func (t *timer) modify(when, period int64, f func(arg any, seq uintptr, delay int64), arg any, seq uintptr) bool {",
		new:   "$0 when, period = replaySetTimer(t, when, period);",
	},
	{
		name:  "running a timer",
		why:   "A timer's function reads its process's clock, and starts goroutines in that process.",
		files: "runtime/time.go",
		old:   "\tf(arg, seq, delay)",
		new:   "getg().replay.process = t.process; $0; getg().replay.process = nil",
	},

	// Random choices.
	{
		name:  "select",
		why:   "The seed chooses among the cases that are ready.",
		files: "runtime/select.go",
		old:   "cheaprandn(uint32(norder + 1))",
		new:   "replayChoice(uint32(norder + 1))",
	},
	{
		name:  "simultaneous timers",
		why:   "The seed orders the timers that are due at the same time.",
		files: "runtime/time.go",
		old:   "t.rand = cheaprand()",
		new:   "t.rand = replayChoice(1 << 31)",
	},
	{
		name:  "math/rand",
		why:   "The package's global functions use the seed.",
		files: "math/rand/rand.go",
		old:   "runtime_rand runtime.rand",
		new:   "runtime_rand runtime.replayValue",
	},
	{
		name:  "generators seeded by the clock",
		why:   "Some libraries seed a generator of their own with the real time. It is replaced by the global one.",
		files: "math/rand/rand.go",
		old:   "func NewSource(seed int64) Source {",
		new:   "$0 if replayIsRealTime(seed) { return &runtimeSource{} };",
	},
	{
		name:  "leftover random bytes",
		why:   "Such a generator must not keep bytes from one run for the next.",
		files: "math/rand/rand.go",
		old:   "func (fs *runtimeSource) read(p []byte, readVal *int64, readPos *int8) (n int, err error) {",
		new:   "$0 readVal, readPos = new(int64), new(int8);",
	},
	{
		name:  "math/rand/v2",
		why:   "As for math/rand.",
		files: "math/rand/v2/rand.go",
		old:   "runtime_rand runtime.rand",
		new:   "runtime_rand runtime.replayValue",
	},
	{
		name:  "hash/maphash",
		why:   "As for math/rand. Seeds that are made during initialization are constant.",
		files: "hash/maphash/maphash.go",
		old:   "runtime_rand runtime.rand",
		new:   "runtime_rand runtime.replayMapValue",
	},
	{
		name:  "crypto/rand",
		why:   "The seed determines ids, nonces and keys.",
		files: "crypto/internal/fips140/drbg/rand.go",
		old:   "func Read(b []byte) {",
		new:   "$0 if replayRead(b) { return };",
	},

	// Maps.
	{
		name:       "hash keys",
		why:        "Every process uses the same hash function.",
		files:      "internal/runtime/maps/runtime_alg.go",
		old:        "bootstrapRand()",
		new:        "uint64(i+1) * 0x9e3779b97f4a7c15",
		everywhere: true,
	},
	{
		name:  "map iteration",
		why:   "The seed chooses the start of an iteration.",
		files: "runtime/rand.go",
		old:   "func maps_rand() uint64 {\n\treturn rand()",
		new:   "func maps_rand() uint64 {\n\treturn replayMapValue()",
	},
	{
		name:       "map hashes",
		why:        "A key's hash depends neither on the map nor on addresses, which differ between runs.",
		files:      "internal/runtime/maps/*.go",
		old:        "typ.Hasher(",
		new:        "replayHash(typ, ",
		everywhere: true,
	},
	{
		name:       "inlined map hashes",
		why:        "As for map hashes.",
		files:      "internal/runtime/maps/runtime_fast*.go",
		old:        "if memHashAESImplemented && UseAeshash {",
		new:        "if own := key; true { hash = replayHash(typ, abi.NoEscape(unsafe.Pointer(&own)), 0) } else $0",
		everywhere: true,
	},
	{
		name:  "map assignment",
		why:   "A pointer gets its hash when it first becomes part of a key.",
		files: "internal/runtime/maps/runtime.go",
		old:   "func runtime_mapassign(typ *abi.MapType, m *Map, key unsafe.Pointer) unsafe.Pointer {",
		new:   "$0 replayAddKey(typ.Key, key);",
	},
	{
		name:  "map assignment with a pointer",
		why:   "As for map assignment.",
		files: "internal/runtime/maps/runtime_fast64.go",
		old:   "func runtime_mapassign_fast64ptr(typ *abi.MapType, m *Map, key unsafe.Pointer) unsafe.Pointer {",
		new:   "$0 replayAddKey(typ.Key, abi.NoEscape(unsafe.Pointer(&key)));",
	},
	{
		name:  "end of marking",
		why:   "The hash of a pointer is forgotten before its address is used again.",
		files: "runtime/mgc.go",
		old:   "stwSwept = gcSweep(work.mode)",
		new:   "replayPointers.forgetDead(); $0",
	},
	{
		name:  "sync.Map hashes",
		why:   "As for map hashes.",
		files: "internal/sync/hashtriemap.go",
		old:   "ht.keyHash = mapType.Hasher",
		new:   "ht.keyHash = replayHasher(mapType)",
	},
	{
		name:  "sync.Map.LoadOrStore",
		why:   "As for map assignment.",
		files: "internal/sync/hashtriemap.go",
		old:   "LoadOrStore(key K, value V) (result V, loaded bool) {",
		new:   "$0 replayAddKey(abi.TypeFor[K](), abi.NoEscape(unsafe.Pointer(&key)));",
	},
	{
		name:  "sync.Map.Swap",
		why:   "As for map assignment. Store calls Swap.",
		files: "internal/sync/hashtriemap.go",
		old:   "Swap(key K, new V) (previous V, loaded bool) {",
		new:   "$0 replayAddKey(abi.TypeFor[K](), abi.NoEscape(unsafe.Pointer(&key)));",
	},

	// Pools.
	{
		name:  "pools and the garbage collector",
		why:   "The content of a sync.Pool must not depend on the times of collections.",
		files: "runtime/mgc.go",
		old:   "if poolcleanup != nil {",
		new:   "if poolcleanup != nil && replay.root == 0 {",
	},
	{
		name:  "pools and the race detector",
		why:   "Under the race detector, a sync.Pool drops items at random.",
		files: "sync/pool.go",
		old:   "if runtime_randn(4) == 0 {",
		new:   "if false {",
	},

	// Speed.
	{
		name:  "huge pages",
		why:   "A seed takes less processor time, because it has fewer page faults. Replay does not need this.",
		files: "runtime/mem_linux.go",
		old:   "if debug.disablethp != 0 {",
		new:   "madvise(v, n, _MADV_HUGEPAGE); $0",
	},
}
