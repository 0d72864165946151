// Counters behind the protocol of Redis, with the race that docs/debugging.md finds.
#include <arpa/inet.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

struct counter {
  char name[64];
  long value;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct counter table[64];
static struct counter *current;

static void choose(const char *name) {
  pthread_mutex_lock(&mutex);
  for (current = table; current->name[0] && strcmp(current->name, name) != 0;) ++current;
  strcpy(current->name, name);
  pthread_mutex_unlock(&mutex);
}

static long add(long by) {
  pthread_mutex_lock(&mutex);
  long value = current->value += by;
  current = NULL;
  pthread_mutex_unlock(&mutex);
  return value;
}

static void *serve(void *peer) {
  char name[64];
  for (long words, by = 0; fscanf(peer, " *%ld $%*d %*s $%*d %63s", &words, name) == 2; by = 0) {
    if (words == 3 && fscanf(peer, " $%*d %ld", &by) != 1) break;
    choose(name);
    dprintf(fileno(peer), ":%ld\r\n", add(by));
  }
  fclose(peer);
  return NULL;
}

int main(int count, char **words) {
  signal(SIGPIPE, SIG_IGN);
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(6379)};
  if (count != 2 || inet_pton(AF_INET, words[1], &address.sin_addr) != 1) return 2;
  if (bind(listener, (void *)&address, sizeof address) != 0 || listen(listener, 64) != 0) return 1;
  for (pthread_t thread;;) {
    FILE *peer = fdopen(accept(listener, NULL, NULL), "r");
    if (peer && pthread_create(&thread, NULL, serve, peer) == 0) pthread_detach(thread);
  }
}
