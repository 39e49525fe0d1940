/* Passes a client's log messages to the application's log callback. */
#include <stdarg.h>
#include <stdio.h>

#include "client.h"

void zetcd_set_log(zetcd *client, zetcd_log *function, void *context)
{
    client->log = function;
    client->log_context = context;
}

void log_event(const zetcd *client, enum zetcd_log_level level, const char *format, ...)
{
    if (client->log == nullptr)
        return;
    char line[512];
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    if (size < 0)
        return;
    /* Replace control characters so that keys and server messages cannot inject extra log lines. */
    for (char *each = line; *each != 0; each++)
        if ((unsigned char)*each < ' ' || *each == 0x7f)
            *each = '?';
    client->log(client->log_context, level, line);
}
