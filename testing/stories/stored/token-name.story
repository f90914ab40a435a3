# No new device gets the name of a removed one, which returns with its reader and query tokens.
add_device site=acme device=truck kind=private
send site=acme device=truck stream=air degrees=-4 form=http
new_token site=acme name=reader1 device=truck until=never by=acme
new_query_token site=acme name=query1 device=truck by=acme
remove_device site=acme device=truck by=acme
add_device site=acme device=truck kind=private inherit=omitted
send site=acme device=truck stream=air degrees=-18 form=mqtt
read site=acme stream=truck/air
