"""Tests that nothing of the real computer reaches a program."""

import os
import pathlib
import random
import re
import resource
import shutil
import subprocess
import time

import races_test
from compiled import CompiledTest
from computers import ELSEWHERE, command_on
from simulated import BIN, testing
from toys import fault

FEATURES = pathlib.Path("/proc/cpuinfo").read_text().split()
MODEL = "506e3"
ADDRESSES = r"""
    void *report(void *heap) {
      dprintf(1, "%p %p %p %p %p %p\n", report, dprintf, &heap, heap, sbrk(0),
              realloc(malloc(1 << 20), 5 << 20));
    }
    int main() {
      pthread_t thread;
      pthread_create(&thread, 0, report, malloc(8));
      pthread_join(thread, 0);
      for (dprintf(1, "is up\n");; wait(0), usleep(400000)) {
        if (!fork()) report(0), _exit(0);
        report(malloc(100000));
      }
    }"""
PROCESSOR = r"""
    #define SAY(value) dprintf(1, "says %lx\n", (unsigned long)(value))
    #define DONE dprintf(1, "is up\n"), pause()
    #define MAP(size, rights) mmap(0, size, rights, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
    #define RUN(code) ((unsigned (*)(int))(code))(1)
    // push %rbx; mov %edi, %eax; cpuid; pop %rbx; ret
    const char stub[7] = "\x53\x89\xf8\x0f\xa2\x5b\xc3";
    #define PUT(place) memcpy(place, stub, sizeof stub)
    """


class ComputerTest(CompiledTest):
    def trace(self, *more, kinds=ELSEWHERE, **how):
        return self.sim("run", "--scenario", "story.txtpb", "--trace", "text", *more,
                        programs=self.on(kinds), **how)

    def said(self, source, *flags):
        self.compile(PROCESSOR + source, *flags)
        self.alone()
        return re.findall(r"says (\w+)", self.trace())


class SameRunTest(ComputerTest):
    def test_the_imitation_refuses_what_it_should(self):
        self.compile("""#include <sys/personality.h>
            int main() {
              printf("%d %m, ", personality(0x40000)), printf("%d %m, ", syscall(435, 0, 0));
              printf("%d %m", syscall(158, 0x1012, 1));
            }""")
        self.assertEqual(
            subprocess.check_output(command_on(ELSEWHERE, self.folder / "server"), text=True),
            "-1 Operation not permitted, -1 Function not implemented, -1 No such device")

    def test_each_way_to_link(self):
        self.alone()
        for flag in ("-pie", "-no-pie", "-static", "-static-pie", "-fsanitize=address",
                     "-fsanitize=thread", "-Wl,-z,max-page-size=0x400000,-z,noseparate-code"):
            with self.subTest(flag):
                self.compile(ADDRESSES, flag)
                self.assertEqual(self.check_elsewhere("cluster.txtpb")["ok"], 2)
        testing.require("musl-gcc")
        for flag in "-pie", "-static":
            subprocess.run(["musl-gcc", "-w", flag, "server.c", "-o", "server"], cwd=self.folder,
                           check=True)
            self.assertEqual(self.check_elsewhere("cluster.txtpb")["ok"], 2)

    @testing.needs("go", "node")
    def test_go_python_and_node(self):
        self.compile_go('package main\nimport "time"\nfunc main() { println(new([1 << 20]int), '
                        '"is up"); for { time.Sleep(time.Hour) } }')
        self.write("a.py", "import time; print(object(), 'is up'); time.sleep(9999)")
        self.write("a.js", "let x = 0; for (let i = 0; i < 1e6; i++) x += Math.random();"
                           "console.log(x, require('crypto').randomUUID(), 'is up');"
                           "setInterval(() => {}, 1e6)")
        for run in "{here}/server", "/usr/bin/python3 -S {here}/a.py", "node {here}/a.js":
            with self.subTest(run):
                self.alone(run)
                self.assertEqual(self.check_elsewhere("cluster.txtpb")["ok"], 2)

    def test_delayed_threads(self):
        self.write("cluster.txtpb", 'nodes { count: 1 run: "{here}/server" } model: "counter" '
                                    f"keys: 1 {races_test.ONLY_DELAYS}")
        asks = 'asm volatile("cpuid" : "=a"(value) : "a"(1) : "rbx", "rcx", "rdx"); usleep(1);'
        for add, file in (asks + races_test.RIGHT, "server+"), (races_test.GENERATED, "[gen"):
            self.compile(races_test.COUNTER % add)
            places = self.check_elsewhere("cluster.txtpb")["work"]["places"]
            self.assertTrue(any(count and one.startswith(file) for one, count in places.items()))


class ProcessorTest(ComputerTest):
    def test_instructions_in_files_and_bytes_that_only_look_so(self):
        source = r"""
            // Without tables for unwinding, and between data.
            asm(".text; .type before, @function; before: ret;"
                "table: .byte 0x0f, 0xa2, 0x0f, 0x01, 0xd0, 0x0f, 0xc7, 0xf0; .zero 9;"
                "bare: push %rbx; mov $1, %eax; cpuid; pop %rbx; ret");
            extern const unsigned long table, inner, bare;
            int main() {
              unsigned value;
              asm volatile("jmp 1f; inner: .quad 0xa20f; 1: mov $0xa20f, %0" : "=r"(value));
              SAY(value), SAY(inner), SAY(table), SAY(RUN(&bare));
              madvise((void *)((long)&bare & -4096), 4096, MADV_DONTNEED);
              SAY(RUN(&bare)), SAY(RUN(memcpy(MAP(16, 7), &bare, 16)));
              asm volatile("xgetbv" : "=a"(value) : "c"(0) : "rdx");
              SAY(value | 4), DONE;
            }"""
        for flags in [], ["-s", "-static", "-fno-asynchronous-unwind-tables"]:
            self.assertEqual(self.said(source, *flags),
                             ["a20f", "a20f", "f0c70fd0010fa20f", MODEL, MODEL, MODEL, "7"])
        self.alone("sh -c 'cp {here}/server /tmp; exec /tmp/server'")
        self.assertEqual(self.trace().count("says " + MODEL), 3)

    def test_tables_between_functions_stay_whole(self):
        chance = random.Random(1)
        (self.folder / "table").write_bytes(b"".join(
            chance.randbytes(100) + match for match in [b"\x0f\xa2", b"\x0f\xc7\xf0"] * 500))
        said = self.said(r"""
            asm(".data; copy: .incbin \"table\"; end: .text; table: .incbin \"table\";"
                ".type model, @object; .size model, 16; model: .quad 0, 0xc3a20fc031");
            extern char table[], copy[], end[];
            extern long model[];
            int main() { SAY(memcmp(table, copy, end - copy)), SAY(model[1]), DONE; }""")
        self.assertEqual(said, ["0", "c3a20fc031"])

    def test_random_numbers_follow_the_seed(self):
        first = self.said(r"""
            #define DRAW(code) asm volatile("or $-1, %%r9;" code "; setc %1; mov %%r9, %0" \
                                            : "=r"(value), "=r"(has) :: "r9"); SAY(has * value);
            int main() {
              unsigned long value;
              char has;
              DRAW("rdrand %%r9w") DRAW("rdseed %%r9d") DRAW("rdrand %%r9") DRAW("rdrand %%r9")
              DONE;
            }""")
        self.assertRegex(" ".join(first), r"^f{12}\w{4} \w{2,8} (\w{9,}) (?!\1)\w{9,}$")
        self.assertEqual(re.findall(r"says (\w+)", self.trace(kinds="docker")), first)
        self.assertNotIn(first[-1], self.trace("--set", "boot_seed=77"))

    def test_generated_code(self):
        self.assertEqual(self.said(r"""int main() {
              char *page = MAP(8192, 7), *sealed = MAP(4096, 3), on_stack[16];
              *page = 0xc3, PUT(page + 64), RUN(page), SAY(RUN(page + 64));
              SAY(RUN(PUT(page + 128)));
              SAY(RUN(PUT(page + 4092)));
              int ends[2];
              pipe(ends), write(ends[1], stub, 7), read(ends[0], page + 256, 7);
              SAY(RUN(page + 256));
              if (!fork()) SAY(RUN(PUT(page + 512))), _exit(0);
              wait(0);
              page = mremap(page, 8192, 1 << 20, MREMAP_MAYMOVE), SAY(RUN(PUT(page + 9000)));
              munmap(page + 12288, 4096), SAY(RUN(PUT(page + 12288 - 7)));
              PUT(sealed), mprotect(sealed, 4096, PROT_EXEC), SAY(RUN(sealed));
              SAY(RUN(PUT(mmap(0, 7, 7, MAP_SHARED | MAP_ANONYMOUS, -1, 0))));
              SAY(RUN(PUT(on_stack)));
              // movb $1, 64(%rip); ret. It writes to its own page.
              RUN(memcpy(page, "\xc6\x05\x40\0\0\0\1\xc3", 8)), SAY(RUN(PUT(page + 99)));
              // Behind a byte that would swallow its beginning, and beside a copy that is data.
              sealed = MAP(4096, 3), memcpy(sealed, "\xc3\xb8", 2), PUT(sealed + 2);
              PUT(sealed + 64), mprotect(sealed, 4096, 5), RUN(sealed), SAY(RUN(sealed + 2));
              for (int i = 0; i < 1000; ++i) *page = 0xc3, RUN(page);
              SAY(RUN(PUT(MAP(7, 7)))), SAY(page[71]), SAY(memcmp(sealed + 64, stub, 7)), DONE;
            }""", "-zexecstack"), [MODEL] * 13 + ["1", "0"])

    def test_guards_are_invisible(self):
        self.assertEqual(self.said(r"""
            void caught() { SAY(11), DONE; }
            int main() {
              char *page = mmap((void *)(1L << 40), 16384, 3, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
              char rights[5];
              mprotect(page + 4096, 8192, 7), mprotect(page + 12288, 4096, 5);
              RUN(PUT(page + 4096));
              FILE *maps = fopen("/proc/self/maps", "r");
              for (long end, i = 0; i < 3; ++i) {
                fscanf(maps, "%*lx-%lx %s%*[^\n]", &end, rights);
                SAY(end - (1L << 40) + (rights[1] == 'w') * 2 + (rights[2] == 'x'));
              }
              signal(SIGSEGV, caught), page[12288] = 1;
            }"""), ["1002", "3003", "4001", "b"])

    def test_a_shared_file_is_never_patched_and_the_miss_is_told(self):
        self.assertEqual(self.said(r"""int main() {
              FILE *file = fopen("code", "w+");
              fwrite(stub, 7, 1, file), rewind(file);
              unsigned char *code = mmap(0, 7, 7, MAP_SHARED, fileno(file), 0);
              RUN(code), SAY(code[4]), DONE;
            }"""), ["a2"])
        self.assertEqual(self.missed_cpuid_count("cluster.txtpb"), int("cpuid_fault" in FEATURES))

    def test_gdb_sees_the_original_code_and_steps_through_it(self):
        self.said(r"""int main() {
              dprintf(1, "is up\n"), usleep(100000);
              asm("mov $1, %%eax; asks: cpuid; call *%0"
                  :: "S"(PUT(MAP(7, 7))), "D"(1) : "rax", "rbx", "rcx", "rdx");
              pause();
            }""")
        steps = ["x/i $pc", "stepi", "print/x $eax"]
        text = self.gdb("story.txtpb", "break *asks", "continue", *steps, "stepi 3", *steps,
                        "reverse-stepi", "x/i $pc", flags=["--node", "n1", "--at", 5],
                        programs=self.on(ELSEWHERE))
        self.assertEqual(re.findall(r"(?:=> .*:\t|\$\d = 0x)(\w+)", text),
                         ["cpuid", MODEL, "cpuid", MODEL, "cpuid"], text)


class LimitTest(ComputerTest):
    def test_a_signal_reaches_a_deep_stack(self):
        self.assertEqual(self.said("""
            void caught(int number) { SAY(number); }
            int main() { signal(SIGUSR1, caught); char *room = alloca(7 << 20);
              for (int i = 0; i < 8; ++i) room = alloca(600), kill(getpid(), SIGUSR1);
              DONE;
            }""", "-static"), ["a"] * 8)

    def test_the_computer_does_not_decide_how_much_can_be_reserved(self):
        self.assertEqual(self.said("int main() { SAY(MAP(1L << 44, 3) != MAP_FAILED), DONE; }"),
                         ["1"])
        if "TALLY_SANITIZE" not in os.environ:
            self.assertIn("this computer refuses memory", self.trace(
                codes=(5,),
                preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_AS, (1 << 40, 1 << 40))))

    def test_a_call_of_32_bits_is_not_taken_for_another(self):
        self.compile('int main() { asm("int $0x80" :: "a"(20), "c"(0)); }')
        if subprocess.run(self.folder / "server", check=False).returncode != 0:
            self.skipTest("this kernel has no such calls")
        self.alone()
        self.assertIn("32-bit system call", self.trace(codes=(5,)))

    def test_a_loader_beside_the_program(self):
        loader = shutil.copy("/lib64/ld-linux-x86-64.so.2", self.folder)
        self.assertEqual(self.said("int main() { SAY(1), DONE; }", f"-Wl,-I{loader}"), ["1"])

    def test_an_emulator_is_named(self):
        self.alone("sleep 9")
        text = self.trace(kinds="emulator", codes=(3,))
        self.assertIn("emulator", text)
        self.assertNotIn("SYS_PTRACE", text)

    def test_a_run_that_only_the_simulator_has_changed_is_no_fix(self):
        self.shell("echo is up; sleep 99")
        self.story(fault("KILL", 100) + 'expect { violation: "process" }')
        self.sweep("1..1", "--scenario", "story.txtpb", "--out", "found", code=1)
        capsule = self.folder / "found/seed-1.capsule"
        text = re.sub(r"expect {[^}]*}", "", capsule.read_text()).replace("expectation", "process")
        capsule.write_text(text.replace("duration_ms: 50 ", "duration_ms: 70 "))
        self.assertIn("with unmodified programs", self.sim("replay", capsule, codes=(4,)))

    def test_jobs_follow_the_affinity(self):
        one = {min(os.sched_getaffinity(0))}
        for command in "sweep", "check":
            text = self.sim(command, "--help", preexec_fn=lambda: os.sched_setaffinity(0, one))
            self.assertRegex(text, r"--jobs[^[]*\[1\]")

    def test_sigterm_in_the_middle_of_a_fork_leaves_no_child(self):
        self.compile("""pid_t parent;
            void in_child() {
              dprintf(1, "%d", getpid()), close(1), kill(parent, SIGTERM);
              while (getppid() == parent) usleep(1000);
            }
            __attribute__((constructor)) void begin() {
              parent = getpid(), pthread_atfork(0, 0, in_child);
            }""", "-shared", "-fPIC")
        self.alone("sleep 9")
        sweep = self.enterContext(subprocess.Popen(
            [BIN / "tallysim", "sweep", "--cluster", "cluster.txtpb", "--seeds", "1..1"],
            cwd=self.folder, stdout=subprocess.PIPE,
            env={**os.environ, "LD_PRELOAD": "./server",
                 "ASAN_OPTIONS": "verify_asan_link_order=0"}))
        status = pathlib.Path(f"/proc/{int(sweep.stdout.read())}/status")
        end = time.monotonic() + 20
        try:
            while "zombie" not in status.read_text():
                self.assertLess(time.monotonic(), end)
                time.sleep(0.01)
        except (FileNotFoundError, ProcessLookupError):
            pass
