/* Tells on standard error when the program's static objects are taken down, which threads that still run may be using. */
#include <unistd.h>

__attribute__((destructor)) static void tell(void) {
  static const char text[] = "static objects are taken down\n";
  if (write(2, text, sizeof text - 1) < 0) _exit(99);
}
