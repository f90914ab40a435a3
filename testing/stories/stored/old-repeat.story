# A point that comes again after more than 131,072 others is stored once.
add_device site=acme device=truck kind=private
send_late site=acme device=truck stream=air degrees=-18 hours=2 form=influx
import_history site=acme device=truck days=100
send_again site=acme stream=truck/air
