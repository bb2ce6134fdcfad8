// Counts the bytes that glibc's allocator has given to a process. allocated.rs preloads it, and reads the counts.
#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t);
void *__libc_memalign(size_t, size_t), __libc_free(void *);

// Other libraries allocate before the file is mapped.
static struct { _Atomic int64_t held, peak; } early, *counts = &early;

__attribute__((constructor)) static void share(void) {
    const char *path = getenv("ALLOCATED_FILE");
    int file = path ? open(path, O_RDWR) : -1;
    void *shared = mmap(NULL, sizeof early, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (shared == MAP_FAILED) abort();
    close(file);
    counts = shared;
    counts->held = early.held;
}

static void *counted(void *block) {
    int64_t held = counts->held += malloc_usable_size(block), peak = counts->peak;
    while (held > peak && !atomic_compare_exchange_weak(&counts->peak, &peak, held)) {}
    return block;
}

void *malloc(size_t bytes) { return counted(__libc_malloc(bytes)); }
void *calloc(size_t count, size_t bytes) { return counted(__libc_calloc(count, bytes)); }
void *memalign(size_t alignment, size_t bytes) { return counted(__libc_memalign(alignment, bytes)); }
void *aligned_alloc(size_t alignment, size_t bytes) { return memalign(alignment, bytes); }

int posix_memalign(void **block, size_t alignment, size_t bytes) {
    *block = memalign(alignment, bytes);
    return *block ? 0 : ENOMEM;
}

void *realloc(void *block, size_t bytes) {
    size_t before = malloc_usable_size(block);
    void *moved = __libc_realloc(block, bytes);
    if (moved || bytes == 0) counts->held -= before;
    return counted(moved);
}

void free(void *block) {
    counts->held -= malloc_usable_size(block);
    __libc_free(block);
}
