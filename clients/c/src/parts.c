/* Message lists, used to reassemble partial responses and to queue unread responses. */
#include <string.h>

#include "client.h"

bool part_add(part_list *list, void *message, uint64_t stream_id, int64_t messages, int64_t bytes)
{
    part *added = message_allocate(message, sizeof(part));
    if (added == nullptr)
        return false;
    *added = (part){nullptr, message, stream_id, messages, bytes};
    if (list->last != nullptr)
        list->last->next = added;
    else
        list->first = added;
    list->last = added;
    list->count++;
    return true;
}

part *part_take(part_list *list)
{
    part *taken = list->first;
    if (taken == nullptr)
        return nullptr;
    list->first = taken->next;
    if (list->first == nullptr)
        list->last = nullptr;
    list->count--;
    return taken;
}

void parts_free(part_list *list)
{
    for (part *each = part_take(list); each != nullptr; each = part_take(list))
        zetcd_free(each->message);
}

static size_t count_in(const void *message, const message_field *field)
{
    size_t count;
    memcpy(&count, (const char *)message + field->count_offset, sizeof(count));
    return count;
}

/** Copy a message's array items to the destination, and return a pointer just past the last item. */
static char *copy_items(char *place, const void *message, const message_field *field)
{
    const char *items;
    memcpy(&items, (const char *)message + field->offset, sizeof(items));
    size_t size = count_in(message, field) * size_of_value(field);
    if (size > 0)
        memcpy(place, items, size);
    return place + size;
}

bool parts_join(part_list *list, void *last, const message_type *type, const char *name)
{
    const message_field *field = type->fields;
    while (strcmp(field->name, name) != 0)
        field++;
    size_t count = count_in(last, field);
    for (const part *each = list->first; each != nullptr; each = each->next)
        count += count_in(each->message, field);
    if (list->first == nullptr || count == 0) {
        parts_free(list);
        return true;
    }
    char *items = message_allocate(last, count * size_of_value(field));
    if (items == nullptr)
        return false;
    char *place = items;
    for (const part *each = list->first; each != nullptr; each = each->next)
        place = copy_items(place, each->message, field);
    copy_items(place, last, field);
    for (part *each = part_take(list); each != nullptr; each = part_take(list))
        message_adopt(last, each->message);
    memcpy((char *)last + field->offset, &items, sizeof(items));
    memcpy((char *)last + field->count_offset, &count, sizeof(count));
    return true;
}
