set(VECTORS ${PROJECT_SOURCE_DIR}/../../protocol/vectors/codec.json)
foreach(name test_codec fuzz_codec)
  add_executable(${name} ${name}.c json.c)
  target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR}/src)
  target_link_libraries(${name} PRIVATE zetcd_objects)
  add_test(NAME ${name} COMMAND ${name} ${VECTORS})
endforeach()

foreach(name test_client test_memory test_route)
  add_executable(${name} ${name}.c gateway.c)
  target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR}/src)
  target_link_libraries(${name} PRIVATE zetcd_objects)
  add_test(NAME ${name} COMMAND ${name})
endforeach()
target_link_options(test_memory PRIVATE -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup)

add_executable(driver driver.c driver_locks.c json.c turns.c)
target_link_libraries(driver PRIVATE zetcd_objects)
target_link_options(driver PRIVATE -Wl,--wrap=poll)

add_executable(try try.c)
add_executable(hello ../examples/hello.c)
foreach(name try hello)
  target_link_libraries(${name} PRIVATE zetcd)
endforeach()

find_package(Python3 COMPONENTS Interpreter)
if(Python3_FOUND)
  add_test(NAME messages COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tools/messages.py --check)
endif()

# An older cppcheck accepts C23, but silently misses the errors that involve nullptr or constexpr.
function(knows_c23 result program)
  execute_process(COMMAND ${program} --version OUTPUT_VARIABLE version)
  string(REGEX MATCH "[0-9.]+" version "${version}")
  if(version VERSION_LESS 2.20)
    set(${result} FALSE PARENT_SCOPE)
  endif()
endfunction()

find_program(CPPCHECK cppcheck VALIDATOR knows_c23 NO_CACHE)
if(CPPCHECK)
  add_test(NAME cppcheck COMMAND ${CPPCHECK} --quiet --std=c23 --check-level=exhaustive
    --enable=warning,performance,portability
    --inline-suppr --suppress=missingIncludeSystem --error-exitcode=1 --max-configs=1 -i ${PROJECT_SOURCE_DIR}/src/messages.c
    -I ${PROJECT_SOURCE_DIR}/include ${PROJECT_SOURCE_DIR}/src)
endif()
