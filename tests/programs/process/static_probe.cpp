// A static program with what Python cannot do. The argument says which part runs.
#include <pthread.h>
#include <signal.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>
#include <initializer_list>

namespace {

volatile long flag = 0;
char handler_stack[65536];

void handle_fault(int, siginfo_t* info, void* context) {
  const auto* here = static_cast<char*>(__builtin_frame_address(0));
  std::printf("fault %d on its own stack %d\n", info->si_code,
              here > handler_stack && here < handler_stack + sizeof handler_stack);
  mprotect(info->si_addr, 1, PROT_WRITE);
  static_cast<ucontext_t*>(context)->uc_mcontext.gregs[REG_RAX] = 42;
  asm volatile("pxor %%xmm7, %%xmm7; rdtsc" ::: "xmm7", "rax", "rdx");
}

void faults() {
  const stack_t stack{handler_stack, 0, sizeof handler_stack};
  sigaltstack(&stack, nullptr);
  struct sigaction action {};
  action.sa_sigaction = handle_fault;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  sigaction(SIGSEGV, &action, nullptr);
  for (long kept = 1; kept <= 2; ++kept) {
    auto* page = static_cast<long*>(mmap(nullptr, 1, 0, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0));
    asm volatile("movq %0, %%xmm7; mov %%rax, (%1); movq %%xmm7, 8(%1)" ::"r"(kept), "r"(page)
                 : "xmm7", "rax", "memory");
    std::printf("%ld %ld\n", page[0], page[1]);
  }
}

pthread_t start(void* (*function)(void*), const char* argument = "") {
  pthread_t thread{};
  pthread_create(&thread, nullptr, function, const_cast<char*>(argument));
  return thread;
}

void chance() {
  std::printf("%llx %lx %p ", __builtin_ia32_rdtsc(),
              *reinterpret_cast<unsigned long*>(getauxval(AT_RANDOM)), __builtin_frame_address(0));
  std::fflush(stdout);
  const auto repeat = [](void* letter) -> void* {
    for (int i = 0; i < 60 && write(1, letter, 1) == 1;) ++i;
    return nullptr;
  };
  for (const pthread_t thread : {start(repeat, "a"), start(repeat, "b")})
    pthread_join(thread, nullptr);
}

}  // namespace

int main(int, char** argv) {
  const auto is = [&](const char* part) { return std::strcmp(argv[1], part) == 0; };
  if (is("faults")) faults();
  if (is("chance")) chance();
  if (is("spin")) {
    start([](void*) -> void* {
      usleep(1000);
      flag = 1;
      return nullptr;
    });
  }
  if (is("spin") || is("forever")) {
    while (flag == 0) asm volatile("pause");
  }
  if (is("count")) {
    // Only the memory changes from one turn to the next.
    asm volatile("1: addq $256, %0; btq $34, %0; jnc 1b" : "+m"(flag));
  }
  std::puts(" done");
}
