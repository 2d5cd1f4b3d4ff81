package main

import (
	"context"
	crand "crypto/rand"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	informers "k8s.io/client-go/informers/core/v1"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/cache"
)

const (
	writers = 8
	// Large objects fill the quota with few requests.
	minObjectBytes, maxObjectBytes = 16 << 10, 240 << 10
	// Of a writer's updates, 90% go to its first hotObjects objects.
	hotObjects = 8
	// A write may fail during an election, but must succeed within this time.
	writeTimeout = 45 * time.Second
	// The store must accept new objects while the live ones take less than this share of its quota.
	minFullPercent = 96
)

// object is the acknowledged state of a ConfigMap.
type object struct {
	name, revision, checksum string
	bytes, writes            int64
}

// workload keeps the live ConfigMaps at the current level, and updates some of them.
// Secrets would need twice the memory, because kube-apiserver also keeps them in an informer.
type workload struct {
	configMaps typed.ConfigMapInterface
	informer   cache.SharedIndexInformer
	found      *faults
	quota      int64
	level      atomic.Pointer[level]
	// A writer holds pause for reading during each write, and changes only its own objects.
	pause   sync.RWMutex
	objects [writers][]object

	liveBytes, putBytes, writes, retries, rejections atomic.Int64
	// The duration of the slowest acknowledged write since the last sample.
	slowest atomic.Int64
}

func checksum(configMap *core.ConfigMap) string {
	return fmt.Sprint(crc32.ChecksumIEEE(configMap.BinaryData["value"]))
}

// summarize replaces the data of a ConfigMap by its checksum.
func summarize(item any) (any, error) {
	if configMap, ok := item.(*core.ConfigMap); ok && configMap.BinaryData != nil {
		return &core.ConfigMap{ObjectMeta: configMap.ObjectMeta, Data: map[string]string{"checksum": checksum(configMap)}}, nil
	}
	return item, nil
}

func startWorkload(ctx context.Context, l *lab, found *faults, seed uint64) (*workload, error) {
	w := &workload{configMaps: l.guest.CoreV1().ConfigMaps(meta.NamespaceDefault), found: found, quota: l.quota}
	w.level.Store(&levels[0])
	w.informer = informers.NewConfigMapInformer(l.guest, meta.NamespaceDefault, 0, nil)
	if err := w.informer.SetTransform(summarize); err != nil {
		return nil, err
	}
	go w.informer.RunWithContext(ctx)
	for id := range writers {
		go w.write(ctx, id, rand.New(rand.NewPCG(seed, uint64(id)+1)))
	}
	return w, nil
}

// direction returns 1 if the live objects must grow, -1 if they must shrink, and otherwise 0.
func (w *workload) direction() int {
	switch excess := w.liveBytes.Load() - w.quota/100*int64(w.level.Load().percent); {
	case excess < 0:
		return 1
	case excess > writers*maxObjectBytes:
		return -1
	}
	return 0
}

// moveTo sets the level, and waits until the store has reached it. Each 10% of the quota has its own time limit.
func (w *workload) moveTo(ctx context.Context, next level) error {
	rejections := w.rejections.Load()
	w.level.Store(&next)
	isReached := func() bool { return w.direction() == 0 || (next.isFull() && w.rejections.Load() > rejections) }
	for direction := int64(w.direction()); !isReached(); {
		from := w.liveBytes.Load()
		err := within(ctx, time.Duration(w.quota>>29+2)*time.Minute, func(context.Context) error {
			if isReached() || direction*(w.liveBytes.Load()-from) >= w.quota/10 {
				return nil
			}
			return fmt.Errorf("the live objects take %d%% of the quota, want %d%%", 100*w.liveBytes.Load()/w.quota, min(next.percent, 100))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// whilePaused passes all acknowledged objects to check, while no write is in flight.
func (w *workload) whilePaused(check func(map[string]object)) {
	w.pause.Lock()
	defer w.pause.Unlock()
	all := map[string]object{}
	for _, object := range slices.Concat(w.objects[:]...) {
		all[object.name] = object
	}
	check(all)
}

func (w *workload) write(ctx context.Context, id int, random *rand.Rand) {
	own, nextUpdate := &w.objects[id], time.Now()
	for serial, idle := 0, time.Duration(0); sleep(ctx, idle); serial++ {
		w.pause.RLock()
		idle = 0
		switch direction := w.direction(); {
		case time.Now().After(nextUpdate) && len(*own) > hotObjects:
			at := random.IntN(hotObjects)
			if random.IntN(10) == 0 {
				at = random.IntN(len(*own))
			}
			w.found.add("update", w.put(ctx, &(*own)[at]))
			nextUpdate = time.Now().Add(writers * time.Second / time.Duration(w.level.Load().updates))
		case direction > 0:
			created := object{name: fmt.Sprintf("s-%d-%d", id, serial), bytes: minObjectBytes + random.Int64N(maxObjectBytes-minObjectBytes)}
			if w.create(ctx, &created) {
				*own = append(*own, created)
			} else {
				idle = time.Second
			}
		case direction < 0 && len(*own) > hotObjects:
			at := hotObjects + random.IntN(len(*own)-hotObjects)
			w.found.add("delete", w.delete(ctx, (*own)[at]))
			*own = slices.Delete(*own, at, at+1)
		default:
			idle = 20 * time.Millisecond
		}
		w.pause.RUnlock()
	}
}

func isOverQuota(err error) bool {
	return err != nil && strings.Contains(err.Error(), "database space exceeded")
}

// create returns false if the store rejected the object.
func (w *workload) create(ctx context.Context, o *object) bool {
	before := w.liveBytes.Load()
	err := w.put(ctx, o)
	switch percent := 100 * max(before, w.liveBytes.Load()) / w.quota; {
	case err == nil:
		w.liveBytes.Add(o.bytes)
	case isOverQuota(err) && percent >= minFullPercent:
		w.rejections.Add(1)
	default:
		w.found.add("create", fmt.Errorf("at %d%% of the quota: %w", percent, err))
	}
	return err == nil
}

// put creates or updates o with new random bytes.
func (w *workload) put(ctx context.Context, o *object) error {
	value := make([]byte, o.bytes)
	crand.Read(value)
	configMap := &core.ConfigMap{ObjectMeta: meta.ObjectMeta{Name: o.name, ResourceVersion: o.revision}, BinaryData: map[string][]byte{"value": value}}
	var stored *core.ConfigMap
	var rejection error
	began, isRetry := time.Now(), false
	err := within(ctx, writeTimeout, func(ctx context.Context) (err error) {
		if o.writes == 0 {
			stored, err = w.configMaps.Create(ctx, configMap, meta.CreateOptions{})
		} else {
			stored, err = w.configMaps.Update(ctx, configMap, meta.UpdateOptions{})
		}
		if errors.IsAlreadyExists(err) || errors.IsConflict(err) || isOverQuota(err) {
			// An earlier attempt with an unknown outcome may have been applied.
			rejection = err
			if stored, err = w.configMaps.Get(ctx, o.name, meta.GetOptions{}); errors.IsNotFound(err) {
				return nil
			}
		}
		if err != nil {
			w.retries.Add(1)
			isRetry = true
		}
		return err
	})
	if err != nil {
		return err
	}
	if checksum(stored) != checksum(configMap) {
		return fmt.Errorf("%s does not have the written value: %v", o.name, rejection)
	}
	if rejection != nil && !isRetry {
		w.found.add("rejected write was applied", rejection)
	}
	o.revision, o.checksum, o.writes = stored.ResourceVersion, checksum(configMap), o.writes+1
	w.writes.Add(1)
	w.putBytes.Add(o.bytes)
	w.slowest.Store(max(w.slowest.Load(), int64(time.Since(began))))
	return nil
}

func (w *workload) delete(ctx context.Context, o object) error {
	w.liveBytes.Add(-o.bytes)
	isRetry := false
	return within(ctx, writeTimeout, func(ctx context.Context) error {
		err := w.configMaps.Delete(ctx, o.name, *meta.NewRVDeletionPrecondition(o.revision))
		if errors.IsNotFound(err) {
			if !isRetry {
				w.found.add("lost object", err)
			}
			return nil
		}
		isRetry = true
		return err
	})
}
